package adopt

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/secret"
)

// Finding is a template that a survey has found in the target's own database, with what is needed to compare its keys.
type Finding struct {
	api.SurveyedTemplate
	Source *mysql.Source    // in the database of the table
	Rows   *mapping.Mapping // parses its keys and reads their whole rows; nil if a key does not stand for one row

	Type       string // that most of its keys have
	BytesMax   int    // of a row or a value among the examined ones; 0 if that is unknown
	MayBeShard bool   // a key without a row may have one in a similar table

	prefix   string
	proposal proposal
}

// Survey runs a whole survey, and reports its progress about once a second. Keys that fit several tables have only one finding.
func Survey(ctx context.Context, subject Subject, progress func(api.Survey)) (api.Survey, []Finding, error) {
	x := &survey{Subject: subject}
	for {
		result, err := x.step(ctx, time.Now().Add(stepFor))
		if err != nil || result.Done {
			return result, x.findings(), err
		}
		progress(result)
	}
}

func (x *survey) findings() (all []Finding) {
	for _, p := range x.own {
		if p.Prefix || p.Caution != "" || p.Keys == 0 {
			continue
		}
		found := Finding{SurveyedTemplate: p.SurveyedTemplate, Source: p.table.source, Type: cmp.Or(p.kind, mapping.TypeString), BytesMax: p.bytesMax, proposal: p}
		found.prefix = p.Template[:strings.IndexAny(p.Template+"{", "{}")]
		found.MayBeShard = p.mayBeShard(x.tables)
		if p.table.identifiedBy(p.table.columnsIn(p.Template)) {
			found.Rows = p.table.reader(p.Template)
		}
		at := slices.IndexFunc(all, func(other Finding) bool {
			return other.Template == p.Template || p.form != "" && other.proposal.form == p.form
		})
		if at < 0 {
			all = append(all, found)
		} else if p.likeness > all[at].proposal.likeness {
			all[at] = found
		}
	}
	return all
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
	t := f.proposal.table
	return !t.hasKind(t.columnsIn(f.Template), mapping.KindText)
}

// Shown returns a key if it has only the id of its row, and otherwise the template, because it may have an address or a secret.
func (f *Finding) Shown(key string) string {
	id := key[len(f.prefix):]
	if !secret.MayShow(f.Template, id, f.Rows.KeyIsPrimary()) {
		return "a key " + f.Template
	}
	return key
}

// Mapping returns the mapping that an adoption would have after it had seen some values, and what it would have seen in them.
// Unlike an adoption, it also compares a value that is only an id.
func (f *Finding) Mapping(rows []*mapping.Row, values []mapping.Actual) (*mapping.Mapping, Template, error) {
	t := f.proposal.table
	found := Template{Text: f.Template, Type: f.Type, Sample: forms.NewSample(f.Rows, rows, values), keyColumns: t.columnsIn(f.Template)}
	spec := f.Rows.Spec()
	spec.Mode = mapping.Invalidate
	if f.Holds == api.HoldsID {
		spec.Encoding = mapping.String
		spec.Columns = slices.DeleteFunc(slices.Clone(spec.Columns), func(c mapping.ColumnSpec) bool { return c.Name != spec.PrimaryKey[0] })
	} else {
		spec.Encoding = found.Encoding()
		spec.Columns = found.Comparable(forms.SampledColumn.Understood)
	}
	// If only the names of the keys fit, and no member does, the values may be about something else, such as who is online.
	agrees := slices.ContainsFunc(found.Sample.Columns, func(c forms.SampledColumn) bool { return c.Equal > 0 })
	if len(spec.Columns) == 0 || !agrees && !f.proposal.byValue() {
		spec.Columns = nil
		spec.Compare = nil
	}
	m, err := mapping.Compile(spec, 0, t.columns)
	return m, found, err
}
