package adopt

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// A form has holes only for the columns of an index. So role:121:7 first leads to role:121:{id}, which would miss the next tenant.
// This file replaces such a fixed part by the column that has its value. Many columns are 1 by chance, so the keys with another
// part there, such as role:122:9, decide which column it is.

// widened returns a proposal in which each fixed part that equals a column of the rows has become that column.
func (p *proposer) widened(ctx context.Context, narrow *proposal) (*proposal, error) {
	inPart := func(r rune) bool { return inSegment(r) && string(r) != hole }
	for _, part := range slices.Concat(runs(narrow.form, inPart), runs(narrow.form, inWord), runs(narrow.form, isDigit)) {
		wider, err := p.widenAt(ctx, narrow, part)
		if err != nil {
			return nil, err
		}
		if wider != nil {
			return p.widened(ctx, wider)
		}
	}
	return narrow, nil
}

// widenAt returns nil if no column explains a part of the form.
func (p *proposer) widenAt(ctx context.Context, narrow *proposal, part span) (best *proposal, err error) {
	t := narrow.table
	before, text, after := narrow.form[:part.from], narrow.form[part.from:part.to], narrow.form[part.to:]
	columns := narrow.columnsWith(text)
	wouldLoseTableName := t.isNamedBy(text) && !t.isNamedBy(before+hole+after)
	if len(columns) == 0 || letters(before+after) == "" || wouldLoseTableName {
		return nil, nil
	}

	joined, variants := p.keyCounts.joined(before + hole + after)
	s := &sample{group: joined, target: p.trial.form.target}
	if err := s.read(ctx); err != nil {
		return nil, err
	}

	varies := slices.ContainsFunc(variants, func(parts []string) bool { return parts[strings.Count(before, hole)] != text })
	for _, column := range columns {
		completesIndex := !narrow.unique && t.isUniqueIndex(append(t.columnsIn(narrow.Template), column))
		if !varies && !completesIndex && !mayBeOnlyTenant(before, after, column) {
			continue
		}

		names := slices.Insert(placeholdersOf(narrow.Template), strings.Count(before, hole), column)
		found, err := p.tryTemplate(ctx, s, t, templateOf(s.name, names))
		if err != nil {
			return nil, err
		}
		if found == nil {
			continue
		}
		losesEvidence := narrow.byValue() && !found.byValue()
		if losesEvidence || 3*found.Rowless > found.Sampled {
			continue
		}

		equal, rows := found.rowsWith(column, text)
		if varies == (equal < rows) {
			best = better(best, found)
		}
	}
	return best, nil
}

// columnsWith returns the further columns in which most of the proposal's rows have a text.
func (x *proposal) columnsWith(text string) (columns []string) {
	for _, c := range x.reader.Columns() {
		equal, rows := x.rowsWith(c.Name, text)
		if 2*equal > rows && !slices.Contains(x.reader.Spec().KeyColumns, c.Name) {
			columns = append(columns, c.Name)
		}
	}
	return columns
}

func (x *proposal) rowsWith(column, text string) (equal, rows int) {
	at := slices.Index(namesOf(x.reader.Columns()), column)
	return count(x.rows, func(row mapping.Row) bool { return string(row.Values[at].Bytes) == text }), len(x.rows)
}

// mayBeOnlyTenant reports whether a part that all keys share is a column nevertheless. The column must refer to another
// table, and either the word before the part names it, or the part stands right before the id. Django's version in :1:role:7 does neither.
func mayBeOnlyTenant(before, after, column string) bool {
	if !strings.HasSuffix(before, ":") {
		return false
	}
	isNamed := strings.HasSuffix(letters(before), letters(strings.TrimSuffix(column, "_id")))
	return isReference(column) && (isNamed || strings.HasPrefix(after, ":"+hole))
}

// placeholdersOf returns what a template has in braces, such as id:uuid.
func placeholdersOf(template string) (names []string) {
	for _, part := range templatePart.FindAllString(template, -1) {
		if part[0] == '{' && part != "{{" {
			names = append(names, part[1:len(part)-1])
		}
	}
	return names
}

// joined returns the group of a form that was not counted, with samples of as many narrower forms as possible. It also
// returns what each sample has in the holes.
func (c *keyCounts) joined(form string) (all *group, parts [][]string) {
	all = &group{name: form, related: c.namesTable(form), joined: true}
	prefix, _, _ := strings.Cut(form, hole)
	pattern := patternOf(form)

	var narrower []*group
	keysByHole := map[int]uint64{} // a key is counted once for each of its parts
	for _, g := range c.rankedForms() {
		if !strings.HasPrefix(g.name, prefix) || strings.Count(g.name, hole) > 1 {
			continue
		}
		if at := slices.Index(pattern.FindStringSubmatch(g.name), hole); at > 0 {
			narrower = append(narrower, g)
			keysByHole[at] += g.keys
			all.keys = max(all.keys, keysByHole[at])
		}
	}

	for sampleIndex := range samplesMax {
		for _, g := range narrower {
			if len(all.samples) == samplesMax || sampleIndex >= len(g.samples) || slices.Contains(all.samples, g.samples[sampleIndex]) {
				continue
			}
			if found := pattern.FindStringSubmatch(g.samples[sampleIndex]); found != nil {
				all.samples = append(all.samples, g.samples[sampleIndex])
				parts = append(parts, found[1:])
			}
		}
	}
	return all, parts
}

// patternOf matches the keys of a form, with a submatch for each hole.
func patternOf(form string) *regexp.Regexp {
	return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(form), hole, "([^:]+)") + "$")
}

// randomForms returns forms for keys such as org:UUID:post:7. A part that looks random is never fixed, so they have no form to widen.
func (c *keyCounts) randomForms() []*group {
	all := groups{}
	for _, shape := range c.shapes.ranked() {
		if shape.keys == 1 || !shape.related || !c.known.hasRandom(shape.samples[0]) {
			continue
		}

		shown := shape.shown(c.known)
		form := shown
		for _, s := range slices.Backward(runs(shown, inSegment)) {
			if strings.Contains(shown[s.from:s.to], "*") {
				form = form[:s.from] + hole + form[s.to:]
			}
		}
		if holes := strings.Count(form, hole); holes < 2 || holes > holesMax {
			continue
		}

		if all[form] == nil {
			all[form] = &group{name: form, samples: shape.samples, related: true, joined: true}
		}
		all[form].keys += shape.keys
	}
	return all.ranked()
}
