package plan

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// exampleBytesMax is how much of a column's value a note shows.
const exampleBytesMax = 80

// place is where the values of a cache have a column.
type place struct {
	encoding mapping.Encoding
	list     string // the field of an embedded table or a parent; empty for the cache's own table
	field    string // empty if the values do not have the column
}

// find returns the column's part of a value as Redis has it. It returns "" if that part is absent or NULL.
func (p place) find(value []byte, fields []mapping.Field) string {
	switch {
	case p.field == "":
		return ""
	case p.encoding == mapping.Hash && p.list == "":
		value = hashField(fields, p.field)
	case p.encoding == mapping.Hash:
		value = jsonField(hashField(fields, p.list), p.field)
	case p.encoding == mapping.JSON && p.list == "":
		value = jsonField(value, p.field)
	case p.encoding == mapping.JSON:
		value = jsonField(jsonField(value, p.list), p.field)
	}
	return string(value) // any other encoding has only this column
}

func hashField(fields []mapping.Field, name string) []byte {
	if at := slices.IndexFunc(fields, func(f mapping.Field) bool { return f.Name == name && !f.Null }); at >= 0 {
		return fields[at].Value
	}
	return nil
}

// jsonField returns a field of an object, or of the first object in an array of rows. It keeps the field's own spelling.
func jsonField(value []byte, name string) []byte {
	var rows []json.RawMessage
	if json.Unmarshal(value, &rows) == nil && len(rows) > 0 {
		value = rows[0]
	}

	var object map[string]json.RawMessage
	if json.Unmarshal(value, &object) != nil || string(object[name]) == "null" {
		return nil
	}
	return object[name]
}

// example is one column in one key, before and after a plan. An empty text means that the key has no value for the column.
type example struct {
	key, before, after string
}

// bestExample returns the first example that shows the most.
func bestExample(sample []catalog.Rewrite, before, after place) (best example) {
	for _, r := range sample {
		e := example{key: r.Key, after: after.find(r.After.Value, r.After.Fields)}
		if r.Before.Type == before.encoding.Type() {
			e.before = before.find(r.Before.Value, r.Before.Fields)
		}
		if e.rank() > best.rank() {
			best = e
		}
	}
	return best
}

// rank prefers a value that changes, because a migration may leave most values as they are.
func (e example) rank() int {
	switch {
	case e.before != "" && e.after != "" && e.before != e.after:
		return 4
	case e.before != "" && e.after != "":
		return 3
	case e.before != "":
		return 2
	case e.after != "":
		return 1
	}
	return 0
}

func (e example) String() string {
	key, before, after := orphan.Example(e.key), shorten(e.before), shorten(e.after)
	switch {
	case e.rank() == 0:
		return "no examined row or key has a value for it, so there is none to show"
	case e.before == "":
		return fmt.Sprintf("no examined key has a former value to show, and %s gets %s", key, after)
	case e.after == "":
		return fmt.Sprintf("%s loses %s", key, before)
	case e.before == e.after:
		return fmt.Sprintf("in %s, %s stays as it is", key, before)
	}
	return fmt.Sprintf("in %s, %s becomes %s", key, before, after)
}

func shorten(value string) string {
	short := text.Escape(text.Clip(value, exampleBytesMax))
	if len(value) > exampleBytesMax {
		short += "…"
	}
	return short
}
