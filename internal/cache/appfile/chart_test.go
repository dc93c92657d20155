package appfile

import (
	"encoding/json"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The chart refuses unknown settings before it installs anything, so a new one must be added to its schema.
func TestChart_SchemaHasAllSettings(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../deploy/helm/values.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	var schema struct {
		Definitions map[string]struct{ Properties map[string]any }
	}
	if err := json.Unmarshal(text, &schema); err != nil {
		t.Fatal(err)
	}
	for kind, entry := range map[string]reflect.Type{"cache": reflect.TypeFor[cacheEntry](), "service": reflect.TypeFor[serviceEntry]()} {
		var names []string
		for _, field := range reflect.VisibleFields(entry) {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && name != "-" {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		if has := slices.Sorted(maps.Keys(schema.Definitions[kind].Properties)); !slices.Equal(has, names) {
			t.Errorf("a %s has the settings %s, and the schema has %s", kind, names, has)
		}
	}
}
