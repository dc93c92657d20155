package mapping

import (
	"bytes"
	"encoding/json"
	"slices"
)

// Residue is what the keys of a mapping may still have from earlier ones. It has the fields of fsm.Residue.
type Residue struct {
	Fields []string // that the values no longer have
	Types  []string // in Redis

	Lacks       []string // fields that the values have gained
	OtherExpiry bool     // the keys have gained or lost their expiry

	Reformatted []FormerType // of the fields whose columns have got another type, or have left

	Templates []string // of former keys that are still written
}

// FormerType is a type that the column of a field has had.
type FormerType = struct{ Field, Type string }

// withResidue returns a mapping that takes the residue for a difference, never shows it, and removes it with each write.
func (m *Mapping) withResidue(r *Residue) *Mapping {
	clearing := *m
	clearing.formerFields = r.Fields
	clearing.masksAll = m.masksAll || len(r.Fields) > 0
	clearing.formerTypes = r.Types
	clearing.addedFields = r.Lacks
	clearing.hadOtherExpiry = r.OtherExpiry
	clearing.reformatted = r.Reformatted
	return &clearing
}

// ReformattedSince returns the earlier types whose formats the keys of a former mapping may still have.
func (m *Mapping) ReformattedSince(former *Mapping) []FormerType {
	types := map[string]string{}
	for i, column := range m.Selected() {
		types[m.spec.Columns[i].Field()] = column.Type
	}

	all := slices.Clone(former.reformatted)
	for i, column := range former.Selected() {
		was := FormerType{Field: former.spec.Columns[i].Field(), Type: column.Type}
		if was.Type != types[was.Field] && !slices.Contains(all, was) {
			all = append(all, was)
		}
	}
	return all
}

// CouldHaveWritten reports whether a field that has left the mapping has the format of its former column.
func (m *Mapping) CouldHaveWritten(f Field) bool {
	return slices.ContainsFunc(m.reformatted, func(was FormerType) bool {
		former := Mapping{columns: []Column{NewColumn(was.Field, was.Type, true)}, spec: m.spec}
		former.spec.Columns = []ColumnSpec{{}}
		return was.Field == f.Name && former.CouldWrite(0, f.Value)
	})
}

// WithFormerTypes returns a copy of the mapping for each earlier type of a column. The copies only serve to recognize old values.
func (m *Mapping) WithFormerTypes(column int) (copies []*Mapping) {
	for _, was := range m.reformatted {
		if was.Field != m.spec.Columns[column].Field() {
			continue
		}

		former := *m
		former.columns = slices.Clone(m.columns)
		former.columns[column] = NewColumn(m.columns[column].Name, was.Type, m.columns[column].Nullable)
		copies = append(copies, &former)
	}
	return copies
}

// Fields returns the names of the members or fields that Quiesce may have written into the mapping's keys.
func (m *Mapping) Fields() []string {
	fields := slices.Clone(m.formerFields)
	for _, c := range m.objects().spec.Columns {
		fields = append(fields, c.Field())
	}
	return fields
}

// CertainFields returns the names of the columns' members or fields that each value of Quiesce's has, whichever mapping wrote it.
func (m *Mapping) CertainFields() (fields []string) {
	for i, column := range m.objects().Selected() {
		name := m.objects().spec.Columns[i].Field()
		mayBeLeftOut := m.spec.Encoding == Hash && column.Nullable
		if !mayBeLeftOut && !slices.Contains(m.addedFields, name) {
			fields = append(fields, name)
		}
	}
	return fields
}

// objects returns the mapping whose columns the objects in a value have. The value of a group is an array of its rows.
func (m *Mapping) objects() *Mapping {
	if m.IsGroup() && m.spec.Encoding == JSON && len(m.lists) > 0 {
		return m.lists[0].Rows
	}
	return m
}

// MayHaveExpiry reports whether Quiesce may have written a value of the mapping with an expiry, or for false without one.
func (m *Mapping) MayHaveExpiry(expires bool) bool {
	return m.hadOtherExpiry || expires == (m.spec.TTLMillis > 0)
}

// Types returns the Redis types with which Quiesce may have written them.
func (m *Mapping) Types() []string {
	return append(slices.Clone(m.formerTypes), m.spec.Encoding.Type())
}

// MayHaveType reports whether Quiesce may have written a key of the mapping with this type.
func (m *Mapping) MayHaveType(kind string) bool {
	return slices.Contains(m.formerTypes, kind) || kind == m.spec.Encoding.Type()
}

func (m *Mapping) appendFormerFields(fields []Field) []Field {
	for _, name := range m.formerFields {
		fields = append(fields, Field{Name: name, Null: true})
	}
	return fields
}

// Meets reports whether two mappings can have a key in common.
func (m *Mapping) Meets(other *Mapping) bool {
	return slices.ContainsFunc(m.KeySpaces(), func(own KeySpace) bool { return slices.ContainsFunc(other.KeySpaces(), own.Meets) })
}

// Covers reports whether each key of the other mapping is also one of this. It may return false although that is so.
func (m *Mapping) Covers(other *Mapping) bool {
	for _, theirs := range other.KeySpaces() {
		same := func(own KeySpace) bool {
			return slices.Equal(own.Literals, theirs.Literals) && slices.Equal(own.Alphabets, theirs.Alphabets)
		}
		if !slices.ContainsFunc(m.KeySpaces(), same) {
			return false
		}
	}
	losesUpperCase := m.spec.Fold == FoldLower && other.spec.Fold != FoldLower
	return !losesUpperCase
}

// WithFormerKeys returns the specification with some former templates as second keys.
func (s Spec) WithFormerKeys(templates []string) Spec {
	all := slices.Clone(s.Templates())
	for _, template := range templates {
		if !slices.Contains(all, template) {
			all = append(all, template)
		}
	}
	s.SetTemplates(all)
	return s
}

// DiffersOnlyInKeys reports whether two specifications have the same values of the same rows in one target.
func (s Spec) DiffersOnlyInKeys(other Spec) bool {
	values := func(x Spec) []byte {
		x.Key, x.Keys, x.KeyColumns, x.Fold = "", nil, nil, ""
		x.Keep, x.MayBeAbsent, x.OwnsPrefix, x.Way = nil, nil, false, ""
		text, _ := json.Marshal(x) // it was read from JSON
		return text
	}
	return bytes.Equal(values(s), values(other))
}
