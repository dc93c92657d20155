package catalog

import (
	"encoding/json"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// withOpenQuestion returns the columns to store for a declaration that does not confirm the form of its keys. encoded is its
// specification, and present has the columns of its table.
func (m Mappings) withOpenQuestion(name string, spec mapping.Spec, encoded, present []byte) []byte {
	var record fsm.Mapping
	m.log.View(func(s *fsm.State) { record, _ = s.Mapping(name) })
	if record.Name == "" || spec.Mode != mapping.Invalidate {
		return present
	}
	columns := encodeColumns(spec.WithDeclaredTypes(mapping.SpecOf(record.Spec), decodeColumns(record.Columns), decodeColumns(present)))

	// An equal declaration changes nothing. After any other, the check of the new revision's table asks the question again.
	if string(encoded) == string(record.Spec) && string(columns)+"\n" == string(record.Columns) {
		return record.Columns
	}
	return columns
}

// Confirmed returns [Checked].Columns for a declaration with which a person confirms the form that a migration has given the keys.
func Confirmed(stored []byte) []byte {
	columns := decodeColumns(stored)
	for i := range columns {
		columns[i].Declared = ""
	}
	return encodeColumns(columns)
}

func decodeColumns(encoded []byte) (columns []mapping.Column) {
	_ = json.Unmarshal(encoded, &columns) // a leader has encoded them
	return columns
}

func encodeColumns(columns []mapping.Column) []byte {
	encoded, _ := json.Marshal(columns) // they have only texts and numbers
	return encoded
}
