package appfile

import (
	"encoding/json"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Export is a file in the making. It is encoded as JSON, or as YAML by way of JSON.
type Export struct {
	Name     string                    `json:"name,omitempty"`
	Caches   map[string]map[string]any `json:"caches"`
	Services map[string]map[string]any `json:"services"`
}

// NewExport returns a file without entries.
func NewExport(name string) Export {
	return Export{Name: name, Caches: map[string]map[string]any{}, Services: map[string]map[string]any{}}
}

// AddService adds a service, without what operators switch at run time.
func (e Export) AddService(s api.Service) { e.Services[s.Name] = serviceSettings(requestOf(s)) }

// AddCache adds a cache. It leaves out only settings whose defaults are the same on every cluster with these tables.
func (e Export) AddCache(name string, spec mapping.Spec, scheduled bool) {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(withoutOwnsPrefix(spec), &fields) // it was just encoded
	entry := map[string]any{"owns_prefix": spec.OwnsPrefix}
	for setting, value := range fields {
		entry[setting] = value
	}

	omit := func(setting string, isUsual bool) {
		if isUsual {
			delete(entry, setting)
		}
	}

	// As an adoption, it does not empty the Redis of another cluster. But an adoption cannot have a TTL.
	adopted := spec.Mode == mapping.Invalidate && spec.TTLMillis == 0
	omit("owns_prefix", spec.Mode == mapping.Invalidate && !spec.OwnsPrefix)
	omit("primary_key", true)
	omit("sharded", true)
	omit("source", len(spec.Sources) > 0)
	omit("table", spec.Table == name)
	omit("mode", spec.Mode == mapping.WriteThrough || adopted)
	omit("encoding", spec.Encoding == mapping.JSON && spec.Mode != mapping.Invalidate)
	omit("key", adopted)
	omit("keys", adopted)

	if adopted && len(spec.Templates()) > 0 {
		entry["adopt"] = spec.Templates()
	}
	if spec.TTLMillis >= time.Second.Milliseconds() {
		omit("ttl_ms", true)
		entry["ttl"] = durationText(spec.TTLMillis)
	}
	if len(spec.Columns) > 0 {
		entry["columns"] = shortColumns(spec.Columns)
	}
	if !scheduled && spec.HasValues() {
		entry["no_schedule"] = true
	}
	e.Caches[name] = entry
}

// AddSchedule adds the schedule of a cache that the file has.
func (e Export) AddSchedule(cache string, s api.PutSchedule) {
	e.Caches[cache]["schedule"] = scheduleSettings(s)
}

// shortColumns writes a column without options as its name.
func shortColumns(columns []mapping.ColumnSpec) (out []any) {
	for _, c := range columns {
		if c == (mapping.ColumnSpec{Name: c.Name}) {
			out = append(out, c.Name)
		} else {
			out = append(out, c)
		}
	}
	return out
}

func durationText(ms int64) string {
	return text.Duration(time.Duration(ms) * time.Millisecond)
}
