package adopt

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/secret"
)

// Finding is a template that a survey has found in the target's own database, with what is needed to compare its keys.
type Finding struct {
	api.SurveyedTemplate
	Source *mysql.Source    // in the database of the table
	Rows   *mapping.Mapping // reads the whole rows of its items; nil if those cannot be told
	Unique bool             // an item has at most one row

	NoCache    bool   // the keys seem to have data of their own, and are not compared
	Type       string // of its items
	BytesMax   int    // of a row or a value among the examined ones; 0 if that is unknown
	MayBeShard bool   // a key without a row may have one in a similar table

	Declared *Declared // the cache of a file that has the template; nil for a guess

	prefix   string
	proposal proposal
}

// Item is a value or a part of it that should equal one row.
type Item struct {
	Tuple []string // of Finding.Rows
	Value mapping.Actual
}

// aheadOfRow matches the alarming words of keys that differ from their rows on purpose, until they are saved.
var aheadOfRow = regexp.MustCompile(`^(drafts?|pending|counts?|counters?|views|hits)$`)

func newFinding(p proposal, tables []*table) Finding {
	p.rows = nil
	f := Finding{SurveyedTemplate: p.SurveyedTemplate, Source: p.table.source, Type: mapping.TypeString, BytesMax: p.bytesMax, proposal: p}
	f.prefix = p.Template[:strings.IndexAny(p.Template+"{", "{}*")]
	f.MayBeShard = p.mayBeShard(tables)
	f.Unique = p.unique || p.byID
	if p.kind == mapping.TypeHash && p.place == (forms.Place{}) {
		f.Type = p.kind
	}
	// A session may keep the row as it was at the login, and another installation has other rows.
	isAlarming := p.Caution != "" && p.Doubt == ""
	isAhead := aheadOfRow.MatchString(p.table.alarmingWord(p.form, p.table.columnsIn(p.Template)))
	f.NoCache = isAlarming && (p.strength < looksLikeRow || p.Preset != "" || isAhead)
	switch {
	case f.NoCache:
	case p.byID:
		f.Rows = p.table.idReader()
	case p.unique, p.Holds != "" && !p.place.List && p.hasColumns():
		f.Rows = p.reader
	}
	return f
}

// mayBeShard reports whether the name of another table differs only in numbers, which the keys do not have.
func (x *proposal) mayBeShard(tables []*table) bool {
	own := x.table
	_, namesTable := findName(wordsOf(x.form), own.spellings)
	_, namesDatabase := findName(wordsOf(x.form), own.databaseSpellings)
	return slices.ContainsFunc(tables, func(t *table) bool {
		isAlike := t != own && letters(t.name) == letters(own.name) && letters(t.source.Database()) == letters(own.source.Database())
		return isAlike && (t.name == own.name || !namesTable) && (t.database == own.database || !namesDatabase)
	})
}

// mayBeNoCache reports whether the names or the values of the keys suggest other data than rows.
func mayBeNoCache(t api.SurveyedTemplate) bool {
	return t.Caution != "" && t.Doubt != api.DoubtNoExpiry
}

// HoldsPlainRows reports whether each value is the one row that its key names. A node compares no list and no wrapped row.
func (f *Finding) HoldsPlainRows() bool {
	p := &f.proposal
	return p.unique && f.Holds == api.HoldsColumns && p.place == forms.Place{}
}

// Has reports whether a key is one of the template's.
func (f *Finding) Has(key string) bool {
	return strings.HasPrefix(key, f.prefix) && f.proposal.covers(key)
}

// IsNarrowerThan reports whether a key that fits two templates is rather this one's: it has more fixed text, or takes only numbers.
func (f *Finding) IsNarrowerThan(other *Finding) bool {
	fixed := func(x *Finding) int { return len(columnInTemplate.ReplaceAllString(x.Template, "")) }
	if fixed(f) != fixed(other) {
		return fixed(f) > fixed(other)
	}
	if f.hasText() != other.hasText() {
		return other.hasText()
	}
	return cmp.Or(trueFirst(other.Unique, f.Unique), f.proposal.likeness-other.proposal.likeness) > 0
}

// hasText reports whether a column of the template takes any text, so that keys of another kind fit it too.
func (f *Finding) hasText() bool {
	t := f.proposal.table
	columns := t.columnsIn(f.Template)
	return t.hasKind(columns, mapping.KindText) || strings.Contains(f.Template, ":text}") || strings.Contains(f.Template, "*")
}

// Items returns the rows that a key should hold.
func (f *Finding) Items(key string, value mapping.Actual) (items []Item) {
	p := &f.proposal
	tuple, _ := p.reader.Parse(key)
	if !p.byID && p.place == (forms.Place{}) {
		return []Item{{tuple, value}}
	}
	for _, object := range forms.ObjectsOf(value)[p.place] {
		if p.byID {
			tuple = p.table.idOf(object)
		}
		if tuple != nil {
			items = append(items, Item{tuple, object.Value})
		}
	}
	return items
}

// ByID reports whether the ids in a value lead to its rows, instead of its key.
func (f *Finding) ByID() bool { return f.proposal.byID }

// HadRow reports whether an item without a row was made from one. Otherwise it may be a default, the mark of a missing row, or the
// value of another kind of key, as product:latest is for product:{slug}.
func (f *Finding) HadRow(item Item, readable bool) bool {
	p := &f.proposal
	isLikeOthers := p.byValue() && forms.Format(item.Value) == f.Format && 4*sizeOf(item.Value) >= 3*p.bytesMin
	switch {
	case p.byID:
		return true
	case !readable && (!isLikeOthers || mayBeNoCache(f.SurveyedTemplate)):
		return false
	case !f.hasText(), f.Holds == api.HoldsID:
		return true
	case !readable, f.Column != "":
		return !slices.ContainsFunc(item.Tuple, func(part string) bool { return !contains(spelledOut(item.Value), []byte(part)) })
	}

	for _, object := range forms.ObjectsOf(item.Value)[forms.Place{}] {
		for i, c := range f.Rows.KeyColumns() {
			member := strings.Trim(object.Members[forms.PlainName(c.Name)], `"*`)
			if c.Kind == mapping.KindText && member != "" && !strings.EqualFold(member, item.Tuple[i]) {
				return false
			}
		}
	}
	return true
}

// Shown returns a key if it has only the id of its row, and otherwise the template, because it may have an address or a secret.
// For a person who has asked for private data, it hides only a secret.
func (f *Finding) Shown(key string, showsPrivate bool) string {
	if key == f.Template { // it has no column
		return key
	}

	id := key[len(f.prefix):]
	hasOnlyID := f.proposal.hasColumns() && f.proposal.reader.KeyIsPrimary()
	isPrivate := !showsPrivate && !secret.MayShow(f.Template, id, hasOnlyID)
	if isPrivate || f.proposal.table.hasSecretKey(f.Template) {
		return "a key " + f.Template
	}
	return key
}

// OnlyColumn returns the column that is the whole value, or "".
func (f *Finding) OnlyColumn() string {
	if f.Holds == api.HoldsID {
		return f.Rows.Spec().PrimaryKey[0]
	}
	return f.Column
}

// Mapping returns the mapping that an adoption would have after it had seen some values, and what it would have seen in them.
// Unlike an adoption, it also compares a value that is only an id. It leaves out the columns that isExcluded names.
func (f *Finding) Mapping(rows []*mapping.Row, values []mapping.Actual, isExcluded func(column string) bool) (*mapping.Mapping, Template, error) {
	t := f.proposal.table
	found := Template{Text: f.Template, Type: f.Type, Sample: forms.NewSample(f.Rows, rows, values), keyColumns: t.columnsIn(f.Template)}
	spec := f.Rows.Spec()
	spec.Mode = mapping.Invalidate
	only := f.OnlyColumn()
	if only != "" {
		spec.Encoding = mapping.String
		spec.Columns = slices.DeleteFunc(slices.Clone(spec.Columns), func(c mapping.ColumnSpec) bool { return c.Name != only })
	} else {
		spec.Encoding = found.Encoding()
		spec.Columns = found.Comparable(forms.SampledColumn.Understood)
	}
	if f.IsComparedByNode() && f.HoldsPlainRows() {
		spec.Columns = slices.Clone(f.Declared.Rule.Spec().Columns)
	}
	spec.Columns = slices.DeleteFunc(spec.Columns, func(c mapping.ColumnSpec) bool { return isExcluded(c.Name) })

	// If only the names of the keys fit, and no member does, the values may be about something else, such as who is online.
	agrees := slices.ContainsFunc(found.Sample.Columns, func(c forms.SampledColumn) bool { return c.Equal > 0 })
	onlyNamesFit := !agrees && only == "" && !f.proposal.byValue()
	if len(spec.Columns) == 0 || onlyNamesFit {
		spec.Columns = nil
		spec.Compare = nil
	}
	m, err := mapping.Compile(spec, 0, t.columns)
	return m, found, err
}
