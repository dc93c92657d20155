package survey

import (
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/explain"
)

// Report is the result of a check, and the output of quiesce cache survey -o json.
type Report struct {
	Keys     uint64 `json:"keys"`     // of all templates and others together
	Compared uint64 `json:"compared"` // keys whose values were compared with their rows
	Stale    uint64 `json:"stale"`    // those of them that differ
	NoRow    uint64 `json:"no_row"`   // further keys that hold a row which does not exist
	Sampled  bool   `json:"sampled"`  // some keys were left out to save time

	Templates []Template `json:"templates"`
	Others    []Others   `json:"others,omitempty"`
	Notes     []string   `json:"notes,omitempty"`
	Survey    api.Survey `json:"survey"`

	Caches []Cache `json:"caches,omitempty"` // only for a file; Others then has the keys that it does not cover

	Settings explain.SurveySettings `json:"-"` // for the file that is written
}

// Cache has the keys that a cache of a file would delete although they may not be stale.
type Cache struct {
	Name string `json:"name"`
	adopt.Orphans
	Prefixes map[string]uint64 `json:"prefixes,omitempty"` // the keys under each prefix
	Cautions map[string]string `json:"cautions,omitempty"` // by template: why even its keys with a row may be no cache
}

// Template has the result for the keys of one template.
type Template struct {
	Template string `json:"template"`
	Table    string `json:"table"`
	Readable bool   `json:"readable"`        // if not, only the keys without a row are found
	Lists    bool   `json:"lists,omitempty"` // the values are lists, and a row that one of them lacks is not noticed

	Keys     uint64 `json:"keys"`
	Sampled  bool   `json:"sampled"`
	Compared uint64 `json:"compared"`
	Stale    uint64 `json:"stale"`
	NoRow    uint64 `json:"no_row"`

	Columns     map[string]uint64 `json:"columns,omitempty"`      // the stale keys, by each column that differs
	NotCompared map[string]uint64 `json:"not_compared,omitempty"` // the other examined keys, by the reason
	LeftOut     []string          `json:"left_out,omitempty"`     // the members of the values that were not compared
	NeedZone    []string          `json:"need_zone,omitempty"`    // those of them that seem to be times of another zone
	Blanked     []string          `json:"blanked,omitempty"`      // those of them that the application seems to blank
	Examples    []Example         `json:"examples,omitempty"`
}

// Others counts keys that were not looked at.
type Others struct {
	Form string `json:"form"` // with * for the parts that vary or may be secret
	Keys uint64 `json:"keys"`
	Why  string `json:"why"`
}

// Example is a key that is stale or has no row.
type Example struct {
	Key    string `json:"key"`
	Column string `json:"column,omitempty"` // empty if it has no row

	// These are only set on request.
	Redis *string `json:"redis,omitempty"`
	MySQL *string `json:"mysql,omitempty"`
}

func (r *Report) add(t Template) {
	r.Templates = append(r.Templates, t)
	r.Compared += t.Compared
	r.Stale += t.Stale
	r.Sampled = r.Sampled || t.Sampled
	r.NoRow += t.NoRow
	r.Keys += t.Keys
}
