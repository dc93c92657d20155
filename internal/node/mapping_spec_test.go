package node

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// The API's document has the same fields of a mapping as package mapping.
func TestMappingSpec_IsDocumentedAsItIsRead(t *testing.T) {
	t.Parallel()
	for _, pair := range [][2]reflect.Type{
		{reflect.TypeFor[mapping.Spec](), reflect.TypeFor[api.MappingSpec]()},
		{reflect.TypeFor[mapping.ColumnSpec](), reflect.TypeFor[api.MappingColumn]()},
		{reflect.TypeFor[mapping.Condition](), reflect.TypeFor[api.MappingCondition]()},
		{reflect.TypeFor[mapping.Embed](), reflect.TypeFor[api.MappingEmbed]()},
		{reflect.TypeFor[mapping.Group](), reflect.TypeFor[api.MappingGroup]()},
	} {
		if read, told := fieldTags(pair[0]), fieldTags(pair[1]); !slices.Equal(read, told) {
			t.Errorf("%s reads %s\nand the document tells %s", pair[0], strings.Join(read, " "), strings.Join(told, " "))
		}
	}
}

func fieldTags(of reflect.Type) (tags []string) {
	for i := range of.NumField() {
		if tag := of.Field(i).Tag.Get("json"); tag != "-" {
			tags = append(tags, tag)
		}
	}
	slices.Sort(tags)
	return tags
}
