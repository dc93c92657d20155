package appfile

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Cache is the entry of a cache.
type Cache struct {
	Entry
	Request   api.CacheRequest
	DSNSecret string           // the name of a file with the account that creates its triggers; may be empty
	Schedule  *api.PutSchedule // nil unless the entry has one
}

// cacheEntry takes the fields of a mapping file, and the flags of quiesce cache add.
type cacheEntry struct {
	mapping.Spec

	OwnsPrefix *bool         `json:"owns_prefix"`
	Exclude    []string      `json:"exclude"`
	TTL        time.Duration `json:"ttl"`
	Adopt      []string      `json:"adopt"`
	NoSchedule bool          `json:"no_schedule"`
	Force      bool          `json:"force"`
	Overwrite  bool          `json:"overwrite"`
	Typed      bool          `json:"typed"`

	LiteralPrefixes    bool `json:"literal_prefixes"`
	InvalidateExisting bool `json:"invalidate_existing"`

	Schedule *scheduleEntry `json:"schedule"`

	Mapping          string `json:"mapping"` // the text of a mapping file
	TriggerDSNSecret string `json:"trigger_dsn_secret"`
}

func (e cacheEntry) request(r *reading, doc document) api.CacheRequest {
	r.excludes("ttl", "ttl_ms")
	r.excludes("adopt", "key", "keys", "ttl", "ttl_ms")
	r.excludes("prefixes", "key", "keys", "ttl", "ttl_ms")
	r.require(e.TTL == 0 || e.TTL >= time.Second, "ttl", "must be at least 1s, or 0 for keys that never expire")
	r.require(!strings.Contains(e.TriggerDSNSecret, "/"), "trigger_dsn_secret", "must be the name of a file, without a folder")
	if e.NoSchedule {
		r.excludes("no_schedule", "schedule")
	}

	if r.has("mapping") {
		e.takeMapping(r)
	}

	spec := e.Spec
	spec.Source = cmp.Or(spec.Source, doc.Source)
	spec.SetSources(spec.Sources)
	spec.Target = cmp.Or(spec.Target, doc.Target)
	spec.TTLMillis = cmp.Or(spec.TTLMillis, e.TTL.Milliseconds())
	spec.Embed = slices.DeleteFunc(spec.Embed, func(embed mapping.Embed) bool { return embed.Table == "" && embed.On == nil })
	spec.Parents = slices.DeleteFunc(spec.Parents, func(parent mapping.Parent) bool { return parent.Table == "" && parent.On == nil })
	if slices.Equal(spec.Columns, []mapping.ColumnSpec{{Name: "*"}}) {
		spec.Columns = nil
	}

	adopts := r.has("adopt") || r.has("prefixes")
	if adopts {
		r.require(len(e.Adopt)+len(e.Prefixes) > 0, "adopt", "needs the templates of the keys; quiesce cache adopt TABLE proposes some")
		r.require(spec.Mode == "" || spec.Mode == mapping.Invalidate, "mode", "an adopted cache has the mode invalidate")
		spec.Mode = mapping.Invalidate
		spec.SetTemplates(e.Adopt)
	}

	var keep []string
	if r.has("keep") && len(spec.Keep) == 0 { // the JSON of a specification leaves an empty list out
		keep = []string{""}
	}
	return api.CacheRequest{Whole: true, File: doc.Name, Spec: withoutOwnsPrefix(spec), OwnsPrefix: e.OwnsPrefix, Exclude: e.Exclude,
		Adopt: adopts, NoSchedule: e.NoSchedule, Force: e.Force, Overwrite: e.Overwrite, Typed: e.Typed, LiteralPrefixes: e.LiteralPrefixes,
		InvalidateExisting: e.InvalidateExisting, Keep: keep}
}

// takeMapping replaces the specification by that of the mapping file. Servers and the way may stand beside it.
func (e *cacheEntry) takeMapping(r *reading) {
	beside := e.Spec
	rest := beside
	rest.Source = ""
	rest.Target = ""
	rest.Way = ""
	onlyServers := string(withoutOwnsPrefix(rest)) == string(withoutOwnsPrefix(mapping.Spec{}))
	r.require(onlyServers && !r.has("ttl") && !r.has("adopt"), "mapping", "describes the whole cache, so write the other settings into it")
	spec, lines, err := DecodeSpec([]byte(e.Mapping))
	r.require(err == nil, "mapping", "in its text: %v", err)
	spec.Source = cmp.Or(beside.Source, spec.Source)
	spec.Target = cmp.Or(beside.Target, spec.Target)
	spec.Way = cmp.Or(beside.Way, spec.Way)
	e.Spec = spec
	if lines["owns_prefix"] > 0 && e.OwnsPrefix == nil {
		e.OwnsPrefix = &spec.OwnsPrefix
	}
}

// withoutOwnsPrefix returns a specification as JSON. The request has a field of its own for that setting, which may be absent.
func withoutOwnsPrefix(spec mapping.Spec) json.RawMessage {
	spec.OwnsPrefix = false
	text, _ := json.Marshal(spec) // it has only texts and numbers
	return text
}
