package containers

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/internal/node/config"
)

// schema has the parts of a JSON schema that name settings.
type schema struct {
	Ref                     string `json:"$ref"`
	Items                   *schema
	Properties, Definitions map[string]schema
}

// notInValues has the settings that the chart sets itself, or that mean nothing there.
var notInValues = []string{"node_id", "data_dir", "http_addr", "peer_addr", "http_listen", "peer_listen", "expect", "cluster_key",
	"on_sigterm", "min_voters", "quorum_wait", "shutdown_timeout", "sources", "targets", "founding"}

// The schema refuses unknown keys, so a new setting of the node must be added to it.
func TestChart_SchemaHasTheSettingsOfTheNode(t *testing.T) {
	t.Parallel()
	var root schema
	if err := json.Unmarshal([]byte(checks.Source(t, "deploy/helm/values.schema.json")), &root); err != nil {
		t.Fatal(err)
	}
	var compare func(s schema, settings reflect.Type)
	compare = func(s schema, settings reflect.Type) {
		if name, is := strings.CutPrefix(s.Ref, "#/definitions/"); is {
			s = root.Definitions[name]
		}
		if s.Items != nil {
			s = *s.Items
		}
		if kind := settings.Kind(); kind == reflect.Pointer || kind == reflect.Slice {
			settings = settings.Elem()
		}
		if settings.Kind() != reflect.Struct {
			return
		}
		var names []string
		for field := range settings.Fields() {
			if name := field.Tag.Get("yaml"); name != "" && name != "-" && !slices.Contains(notInValues, name) {
				names = append(names, name)
				compare(s.Properties[name], field.Type)
			}
		}
		slices.Sort(names)
		if has := slices.Sorted(maps.Keys(s.Properties)); !slices.Equal(has, names) {
			t.Errorf("%s has the settings %s, and the schema has %s", settings, names, has)
		}
	}
	compare(root.Definitions["settings"], reflect.TypeFor[config.Config]())
	compare(root.Definitions["source"], reflect.TypeFor[config.SourceConfig]())
	compare(root.Definitions["target"], reflect.TypeFor[config.TargetConfig]())
}
