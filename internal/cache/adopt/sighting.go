package adopt

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	searchEvery = 500 * time.Millisecond // at most, while a template has had no key
	verifiedMax = 100                    // keys of one template whose rows are looked up in a round
	keptMax     = 1_000                  // further ones that a person has declared to be other data
	goneAfter   = 24 * time.Hour
)

// sighting is what the Scout knows about the templates of one revision of a mapping.
type sighting struct {
	templateReport
	seen     []time.Time // when each template last had a key
	constant []int       // the templates without a column

	round
	counter   *tallier
	counts    []Tally // of the present pass, by template
	weighedAt time.Time
	cost      time.Duration // see costOf
	rest      time.Duration // after the last round, if it has found too few keys
}

// templateReport is the part of a sighting that the status shows.
type templateReport struct {
	missing []string // the templates without a key; nil before the first result
	against string   // what the keys of the last of these show
	note    string   // the same for one of the other templates
	similar string
	advice  string // on how to find the right template
	denied  bool
}

// weigh notes which templates the keys of the present scan confirm or refute, and returns those that lack a recent key.
func (x *sighting) weigh(spec mapping.Spec) []string {
	missing := []string{}
	for at, template := range spec.Templates() {
		switch {
		case x.counts[at].Confirms(), slices.Contains(spec.MayBeAbsent, template):
			x.seen[at] = time.Now()
		case x.counts[at].refutes():
			x.seen[at] = time.Time{}
		}
		// Each change removes the one key of a whole table, and that of DependsOn exists only after a read.
		if time.Since(x.seen[at]) > goneAfter && !slices.Contains(x.constant, at) {
			missing = append(missing, template)
		}
	}
	return missing
}

// conclude keeps what the status should say about the templates.
func (x *sighting) conclude(spec mapping.Spec, missing []string) {
	x.missing = missing
	x.against = ""
	x.note = ""
	for at, template := range spec.Templates() {
		doubt := x.counts[at].Doubt(template, true)
		if hasLostAllRows := x.counts[at].withRow+x.counts[at].unfit == 0 && !slices.Contains(missing, template); hasLostAllRows {
			doubt = "" // its keys have had rows, as before a TRUNCATE
		}
		if hasOnlyOtherData := x.counts[at].kept > 0 && slices.Contains(missing, template); hasOnlyOtherData && doubt == "" {
			doubt = "Redis has had only kept keys of the form " + template + ", and none with a row yet"
		}
		if x.lacksConstantKey(at) {
			doubt = "Redis has had no key " + template + " lately; if your application has read it, check its spelling"
		}
		if slices.Contains(missing, template) {
			x.against = doubt
		} else {
			x.note = cmp.Or(x.note, doubt)
		}
	}
}

func (x *sighting) lacksConstantKey(at int) bool {
	return slices.Contains(x.constant, at) && time.Since(x.seen[at]) > goneAfter
}

// endSatisfied ends a round after which each template counts as seen. A few keys may fit by chance, so while a template has no
// more, the search is repeated after rests that double.
func (x *sighting) endSatisfied(spec mapping.Spec) {
	x.rest = min(max(2*x.rest, 50*x.cost, 2*searchEvery), rescoutEvery)
	x.counter = nil
	if x.needsScan(spec) || slices.ContainsFunc(x.constant, x.lacksConstantKey) {
		x.end(x.rest)
	} else {
		x.end(rescoutEvery)
	}
}

// needsScan reports whether further keys could change what is known about a template.
func (x *sighting) needsScan(spec mapping.Spec) bool {
	for at := range x.counts {
		if x.wantsKeys(spec, at) {
			return true
		}
	}
	return false
}

func (x *sighting) wantsKeys(spec mapping.Spec, at int) bool {
	counted := x.counts[at]
	hasEnough := counted.keys()-counted.kept >= verifiedMax || counted.kept >= keptMax || (counted.keys() >= samplesMax && counted.Confirms())
	return !hasEnough && !slices.Contains(x.constant, at) && !slices.Contains(spec.MayBeAbsent, spec.Templates()[at])
}

// endInVain ends a round without a result. The rest before the next one grows from ten times its cost to a hundred times, or to
// a minute if that is longer.
func (x *sighting) endInVain() {
	x.rest = min(max(x.rest*5/4, 10*x.cost, searchEvery), max(100*x.cost, time.Minute), rescoutEvery)
	x.counter = nil
	x.end(x.rest)
}

// askForConstantKeys looks for the keys of the templates without a column, which needs no scan. It returns those templates.
func (x *sighting) askForConstantKeys(ctx context.Context, target rediscache.Target, rule *mapping.Mapping) (templates []int, err error) {
	tuple := rule.TableTuple()
	if tuple == nil || len(x.seen) == 0 {
		return nil, nil
	}
	keys := slices.DeleteFunc(rule.DistinctKeys(tuple), func(key string) bool { return rule.TemplateOf(key) < 0 })
	values, err := peek(ctx, target, keys)
	for i, value := range values {
		at := rule.TemplateOf(keys[i])
		templates = append(templates, at)
		if value.Type != mapping.TypeNone {
			x.seen[at] = time.Now()
		}
	}
	return templates, err
}
