package adopt

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Inventory is the result of a survey without a cluster, with what is needed to sort and compare the keys of the target's database.
type Inventory struct {
	Survey   api.Survey
	Findings []Finding // keys that fit several tables have only one

	known    vocabulary
	listedAs map[string]string
}

// Survey runs a whole survey, and reports its progress about once a second.
func Survey(ctx context.Context, subject Subject, progress func(api.Survey)) (Inventory, error) {
	x := &survey{Subject: subject}
	for {
		result, err := x.step(ctx, time.Now().Add(stepFor))
		if err != nil {
			return Inventory{}, err
		}
		if result.Done {
			findings, err := x.own.findings(ctx, x.Target)
			return Inventory{Survey: result, Findings: findings, known: x.own.keyCounts.known, listedAs: x.own.listedAs}, err
		}
		progress(result)
	}
}

// FormOf returns the form under which the survey would list a key without a template, or "".
func (x *Inventory) FormOf(key string) string {
	if prefix := queryPrefix(key); prefix != "" {
		return prefix + " *"
	}
	if before, _, isJava := strings.Cut(key, javaMagic); isJava {
		return masked(before) + "*"
	}
	return x.listedAs[x.known.shapeOf(key)]
}

func (p *proposer) findings(ctx context.Context, target rediscache.Target) (all []Finding, err error) {
	for _, x := range p.proposals {
		if x.Prefix || x.Keys == 0 {
			continue
		}
		if x.Preset != "" {
			err := p.weighListed(ctx, target, &x)
			if err != nil && !ConcernsOneTable(ctx, err) {
				return nil, err
			}
		}

		at := slices.IndexFunc(all, func(other Finding) bool {
			explainsSameKeys := x.hasColumns() && x.Preset == "" && other.proposal.form == x.form
			return other.Template == x.Template || explainsSameKeys
		})
		if at < 0 {
			all = append(all, newFinding(x, p.tables))
		} else if x.isCloserThan(all[at].proposal) {
			all[at] = newFinding(x, p.tables)
		}
	}

	for _, shape := range p.listed {
		x, err := p.tryUnderivable(ctx, &sample{group: shape, target: target})
		if err != nil && !ConcernsOneTable(ctx, err) {
			return nil, err
		}
		if x != nil {
			all = append(all, newFinding(*x, p.tables))
		}
	}
	return all, nil
}

// isCloserThan reports whether keys that fit the tables of two proposals are better compared with this one's.
func (x proposal) isCloserThan(other proposal) bool {
	byName := trueFirst(other.table.isNamedBy(other.form), x.table.isNamedBy(x.form))
	return cmp.Or(cmp.Compare(x.strength, other.strength), byName, x.likeness-other.likeness) > 0
}

// weighListed finds out what the keys of a preset's template hold.
func (p *proposer) weighListed(ctx context.Context, target rediscache.Target, x *proposal) error {
	s := &sample{group: &group{}, target: target}
	for _, shape := range p.keyCounts.shapes.ranked() {
		for _, key := range shape.samples {
			if x.covers(key) {
				s.add(key)
			}
		}
	}
	if err := s.read(ctx); err != nil {
		return err
	}
	rows, err := x.table.rowsByName(ctx, x.reader, s.samples)
	if err != nil {
		return err
	}
	x.form = columnInTemplate.ReplaceAllString(x.Template, hole)
	x.Format = p.describe(x.table, x.Template, s.group, s.values).Format
	x.unique = x.table.identifiedBy(x.table.columnsIn(x.Template))
	_, err = x.weigh(ctx, s, rows)
	return err
}

// tryUnderivable looks at keys that name a table and hold its rows, although no row leads to them: they have the digest of a
// token, or all their rows are gone. No cache can remove them, but they can be compared. It returns nil for any other keys, and for
// keys with a further varying part, which may be a version that has retired them.
func (p *proposer) tryUnderivable(ctx context.Context, s *sample) (*proposal, error) {
	if !s.related || strings.Count(s.shown(p.keyCounts.known), "*") > 1 {
		return nil, nil
	}
	if err := s.read(ctx); err != nil {
		return nil, err
	}

	tiers := tiersOf(s.resembled(p.tables), s.name)
	if len(tiers) == 0 || len(tiers[0]) > 1 || !tiers[0][0].isNamedBy(s.name) {
		return nil, nil
	}

	t := tiers[0][0]
	known, listedAs := p.keyCounts.known, p.listedAs
	x := &proposal{SurveyedTemplate: p.describe(t, listedAs[s.name], s.group, s.values), table: t, form: s.name, reader: t.reader(anyKey)}
	if t.hasSecretKey(x.Template) { // the shape may have some words of the secret
		x.Example = x.Template
	}
	x.covers = func(key string) bool { return listedAs[known.shapeOf(key)] == x.Template }
	place := s.placesOf(t)[0]
	if x.reader == nil || place.Path != "" || len(t.idsAt(s, place)) == 0 {
		return nil, nil
	}

	if _, err := x.weigh(ctx, s, make([][]mapping.Row, len(s.samples))); err != nil {
		return nil, err
	}
	if len(x.rows) == 0 && 2*s.columnsAt(t, place) > len(t.columns) {
		x.holdsRows(pairing{place: place, byID: true}, looksLikeRow, 0)
	}
	if !x.byID {
		return nil, nil
	}
	return x, nil
}
