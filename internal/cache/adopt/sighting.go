package adopt

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// sighting is what the Scout knows about one revision of a mapping.
type sighting struct {
	revision uint64
	inactive string      // see fsm.Mapping; the templates are numbered without those
	due      time.Time   // of the next scan
	seen     []time.Time // when each template last had a key
	constant []int       // the templates without a column

	cursor uint64        // of the scan that is under way
	took   time.Duration // that scan, so far
	counts []Tally       // of that scan, by template
	rest   time.Duration // after the last scan, if it has found too few keys

	missing []string // the templates without a key; nil before the end of the first scan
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

// satisfied ends a scan after which each template counts as seen. A few keys may fit by chance, so while a template has no
// more, the scan goes on, or is repeated, after rests that double.
func (x sighting) satisfied(spec mapping.Spec, finished bool) sighting {
	x.rest = min(max(2*x.rest, 50*x.took, 2*scoutEvery), rescoutEvery)
	if x.needsScan(spec) || slices.ContainsFunc(x.constant, x.lacksConstantKey) {
		x.due = time.Now().Add(x.rest)
	}
	x.took = 0
	if finished {
		x.cursor = 0
		x.counts = nil
	}
	return x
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
	hasEnough := counted.keys() >= verifiedMax || (counted.keys() >= samplesMax && counted.Confirms())
	return !hasEnough && !slices.Contains(x.constant, at) && !slices.Contains(spec.MayBeAbsent, spec.Templates()[at])
}

// resting ends a scan that was in vain. The rest before the next one grows from ten times its duration to a hundred times, or to
// a minute if that is longer.
func (x sighting) resting() sighting {
	x.rest = min(max(x.rest*5/4, 10*x.took, scoutEvery), max(100*x.took, time.Minute), rescoutEvery)
	x.cursor, x.took, x.due = 0, 0, time.Now().Add(x.rest)
	x.counts = nil
	return x
}

func isOutdated(seen time.Time) bool { return time.Since(seen) > rescoutEvery/2 }

// askForConstantKeys looks for the keys of the templates without a column, which needs no scan. It returns those templates.
func (x *sighting) askForConstantKeys(ctx context.Context, target *rediscache.Target, rule *mapping.Mapping) (templates []int, err error) {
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
