package httpapi

import (
	"testing"

	"github.com/danielgtaylor/huma/v2"
)

// The leader keeps parts of a keepalive in its memory, where no quota counts them.
func TestKeepalive_LimitsEachTextAndList(t *testing.T) {
	t.Parallel()
	e := newEdge(t)

	var check func(path string, s *huma.Schema)
	check = func(path string, s *huma.Schema) {
		if s.Ref != "" {
			s = e.schemas().SchemaFromRef(s.Ref)
		}
		switch s.Type {
		case huma.TypeString:
			if s.MaxLength == nil && s.Enum == nil && s.Pattern == "" {
				t.Errorf("%s may have any length", path)
			}
		case huma.TypeArray:
			if s.MaxItems == nil {
				t.Errorf("%s may have any number of items", path)
			}
			check(path+"[]", s.Items)
		}
		for name, field := range s.Properties {
			check(path+"."+name, field)
		}
	}
	check("body", e.keepaliveSchema)
}
