package page

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// fact is one line of the description of a mapping: names as code, and then words.
type fact struct {
	Label string
	Names []string
	Words string
}

var (
	encodingWords = map[string]string{
		"json": "A JSON object for each row", "hash": "A Redis hash with one field for each column",
		"string": "The text of the column", "raw": "The bytes of the column",
		"set": "A Redis set of the column's values", "zset": "A sorted Redis set of the column's values",
	}
	modeWords = map[string]string{
		"write_through":            "A changed row is written to its key",
		"write_through_if_present": "A changed row is written only if its key exists",
		"invalidate":               "The key of a changed row is removed, and readers fill the cache",
	}
	wayWords = map[string]string{
		api.WayBinlog: "Read from the binary log", api.WayTrigger: "Reported by triggers",
		api.WayOutbox: "Reported by the application in its transactions", api.WayDirect: "Reported by the application after its commits",
	}
)

// facts describes what a mapping caches, and where.
func facts(spec *api.MappingSpec) []fact {
	keys := spec.Keys
	if spec.Key != "" {
		keys = []string{spec.Key}
	}
	for _, prefix := range spec.Prefixes {
		keys = append(slices.Clip(keys), prefix+"*")
	}

	all := []fact{
		{"Table", []string{tableName(spec)}, sourcesOf(spec)},
		{"Keys", keys, "in the Redis server " + spec.Target},
	}
	if spec.Zone != "" {
		all = append(all, fact{"Time zone", []string{spec.Zone}, ""})
	}
	if len(spec.Where) > 0 {
		all = append(all, fact{"Only rows with", conditions(spec.Where), ""})
	}

	if spec.Mode != "invalidate" {
		value := cmp.Or(encodingWords[spec.Encoding], spec.Encoding)
		if spec.Group != nil && spec.Encoding == "json" {
			value = "A JSON array of the rows that share a key"
		}
		all = append(all, fact{"Value", nil, value}, columnsFact("Columns", spec.Columns, ""))
	}
	for _, e := range spec.Embed {
		all = append(all, columnsFact("Embedded", e.Columns, "of the table "+e.Table))
	}
	for _, p := range spec.Parents {
		all = append(all, columnsFact("Parent", p.Columns, "of the table "+p.Table))
	}

	if spec.Mode == "invalidate" {
		changes := joinPresent(". ", cmp.Or(wayWords[spec.Way], spec.Way), modeWords[spec.Mode]) + "."
		if len(spec.Compare) > 0 {
			all = append(all, fact{"Compared keys", spec.Compare, ""}, columnsFact("Compared columns", spec.Columns, ""))
		}
		return append(all, fact{"Changes", nil, changes})
	}

	expiry := "Never"
	if spec.TTLMs > 0 {
		expiry = "After " + exactSpan(spec.TTLMs)
	}
	if spec.TTLMs > 0 && spec.TTLJitter > 0 {
		expiry += fmt.Sprintf(", or up to %d %% earlier", spec.TTLJitter)
	}
	changes := joinPresent(". ", cmp.Or(wayWords[spec.Way], spec.Way), cmp.Or(modeWords[spec.Mode], spec.Mode)) + "."
	return append(all, fact{"Keys expire", nil, expiry}, fact{"Changes", nil, changes})
}

func columnsFact(label string, columns []api.MappingColumn, words string) fact {
	var names, masked []string
	for _, c := range columns {
		names = append(names, joinPresent(" as ", c.Name, c.As))
		if c.Mask {
			masked = append(masked, c.Name)
		}
	}
	if len(masked) > 0 {
		words = joinPresent(" ", words, "(masked on this page, but not in Redis: "+strings.Join(masked, ", ")+")")
	}
	return fact{label, names, words}
}

func conditions(where []api.MappingCondition) (all []string) {
	for _, c := range where {
		var operand []byte
		switch { // the values were read from JSON, so they encode
		case c.Values != nil:
			operand, _ = json.Marshal(c.Values)
		case c.Value != nil:
			operand, _ = json.Marshal(c.Value)
		}
		all = append(all, joinPresent(" ", c.Column, strings.ReplaceAll(c.Op, "_", " "), string(operand)))
	}
	return all
}

// exactSpan formats milliseconds in the largest unit that loses nothing.
func exactSpan(ms int64) string {
	const day = 24 * time.Hour
	switch d := time.Duration(ms) * time.Millisecond; {
	case d%day == 0 && d > day:
		return fmt.Sprintf("%d days", d/day)
	case d%time.Hour == 0:
		return fmt.Sprintf("%d h", d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d%time.Second == 0:
		return fmt.Sprintf("%d s", d/time.Second)
	}
	return fmt.Sprintf("%d ms", ms)
}

// sourcesOf says in which MySQL servers the table of a mapping is.
func sourcesOf(spec *api.MappingSpec) string {
	if len(spec.Sources) > 1 {
		return "in the MySQL servers " + strings.Join(spec.Sources, ", ")
	}
	return "in the MySQL server " + spec.Source
}

// tableName returns the table of a mapping as TABLE or DATABASE.TABLE.
func tableName(spec *api.MappingSpec) string {
	if spec.Database == "" {
		return spec.Table
	}
	return spec.Database + "." + spec.Table
}
