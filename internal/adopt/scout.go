package adopt

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/shard"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/pause"
	"github.com/quiescehq/quiesce/internal/rediscache"
	"github.com/quiescehq/quiesce/internal/text"
)

const (
	scoutEvery    = 500 * time.Millisecond // at most, while a template has had no key
	sliceFor      = 2 * time.Second        // that one mapping is scanned before the next one has its turn
	verifiedMax   = 100                    // keys of one template whose rows are looked up in a scan
	rescoutEvery  = time.Hour              // a new version of the application may use other keys
	goneAfter     = 24 * time.Hour
	proposeWithin = 10 * time.Second
)

// Scout looks for a key of each template that readers fill. Its methods may be called from any goroutine, also within Log.View.
type Scout struct {
	log      leader.Store
	rows     *shard.Reader
	targets  map[string]*rediscache.Target
	compiled *mapping.Cache

	mu    sync.Mutex
	found map[string]sighting // by mapping
}

// sighting is what the Scout knows about one revision of a mapping.
type sighting struct {
	revision uint64
	due      time.Time   // of the next scan
	seen     []time.Time // when each template last had a key

	cursor uint64        // of the scan that is under way
	took   time.Duration // that scan, so far
	counts []rowCount    // of that scan, by template
	rest   time.Duration // after the last scan, if it was in vain

	missing []string // the templates without a key; nil before the end of the first scan
	rowless bool     // the last of these has keys, but most of them have no row
	similar string
	advice  string // on how to find the right template
	denied  bool
}

// rowCount counts the keys of a template that were looked up in the table.
type rowCount struct{ keys, withRow int }

func (c rowCount) mostHaveRows() bool { return 2*c.withRow > c.keys }

// NewScout returns a task, and starts nothing.
func NewScout(log leader.Store, rows *shard.Reader, targets map[string]*rediscache.Target, compiled *mapping.Cache) *Scout {
	return &Scout{log: log, rows: rows, targets: targets, compiled: compiled, found: map[string]sighting{}}
}

// Name is the task's name in logs.
func (s *Scout) Name() string { return "scout" }

// Run scans the targets until ctx ends, and then returns nil.
func (s *Scout) Run(ctx context.Context) error {
	var running sync.WaitGroup
	for name, target := range s.targets {
		running.Go(func() {
			for pause.For(ctx, scoutEvery) == nil {
				for _, m := range s.due(name) {
					s.look(ctx, target, m)
				}
			}
		})
	}
	running.Wait()
	<-ctx.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.found)
	return nil
}

// due returns the mappings of a target that need a scan, and forgets those that are gone.
func (s *Scout) due(target string) (due []fsm.Mapping) {
	s.log.View(func(state *fsm.State) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for name, known := range s.found {
			if m, _ := state.Mapping(name); m.Revision != known.revision {
				delete(s.found, name)
			}
		}
		state.Mappings("", func(m fsm.Mapping) bool {
			if m.Target == target && time.Now().After(s.found[m.Name].due) {
				due = append(due, m)
			}
			return true
		})
	})
	return due
}

func (s *Scout) look(ctx context.Context, target *rediscache.Target, m fsm.Mapping) {
	s.mu.Lock()
	known := s.found[m.Name]
	s.mu.Unlock()
	known.revision, known.due = m.Revision, time.Now().Add(rescoutEvery)
	if rule, err := s.compiled.Compile(m.Name, m.Revision, m.Spec, m.Columns); err == nil && rule.Spec().ReadersFill() {
		known = s.search(ctx, target, m, rule, known)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found[m.Name] = known
}

// search scans until each template has a recent key, and records the result in the log.
func (s *Scout) search(ctx context.Context, target *rediscache.Target, m fsm.Mapping, rule *mapping.Mapping, known sighting) sighting {
	templates, began := rule.Spec().Templates(), time.Now()
	if known.seen = slices.Clone(known.seen); known.seen == nil {
		known.seen = make([]time.Time, len(templates))
		if m.Matched { // by a former leader
			known.seen = slices.Repeat([]time.Time{began}, len(templates))
		}
	}
	for i, template := range templates {
		if slices.Contains(rule.Spec().MayBeAbsent, template) {
			known.seen[i] = began
		}
	}
	known.counts = slices.Clone(known.counts)
	if known.counts == nil {
		known.counts = make([]rowCount, len(templates))
	}
	finished, err := s.scanSlice(ctx, target, rule, &known)
	known.took += time.Since(began)
	if known.denied = rediscache.LacksRight(err); err != nil { // the deliveries report a server that does not answer
		return known.resting()
	}
	if !finished {
		known.due = time.Now()
		return known
	}
	known.missing = []string{}
	for i, seen := range known.seen {
		if began.Sub(seen) > goneAfter {
			known.rowless = known.counts[i].keys > 0
			known.missing = append(known.missing, templates[i])
		}
	}
	matched := len(known.missing) == 0
	if !matched {
		known.similar = Similar(ctx, target, rule, known.missing[0])
		known.advice = s.surveyAdvice(m.Name, rule.Spec())
	}
	if recorded := matched == m.Matched || s.record(ctx, m, matched); !matched || !recorded {
		return known.resting()
	}
	known.cursor, known.took, known.rest = 0, 0, 0
	known.counts = nil
	return known
}

// surveyAdvice names the survey of a cache's table, or of one of its shards. It returns "" for a pattern without shards.
func (s *Scout) surveyAdvice(name string, spec mapping.Spec) string {
	if spec.Sharded {
		var alike [][]fsm.Shard
		s.log.View(func(state *fsm.State) { alike = shard.ByShape(state.Shards(name)) })
		if len(alike) == 0 {
			return ""
		}
		usual := alike[0][0]
		spec = mapping.Spec{Source: usual.Source, Database: usual.Database, Table: usual.Table, Target: spec.Target}
	}
	return Command(spec) + " lists the keys that Redis has"
}

// resting ends a scan that was in vain. The rest before the next one grows from ten times its duration to a hundred times, or to
// a minute if that is longer.
func (x sighting) resting() sighting {
	x.rest = min(max(x.rest*5/4, 10*x.took, scoutEvery), max(100*x.took, time.Minute), rescoutEvery)
	x.cursor, x.took, x.due = 0, 0, time.Now().Add(x.rest)
	x.counts = nil
	return x
}

// scanSlice continues the search for the templates without a recent key, and reports whether it is finished.
func (s *Scout) scanSlice(ctx context.Context, target *rediscache.Target, rule *mapping.Mapping, known *sighting) (finished bool, err error) {
	now, spec := time.Now(), rule.Spec()
	if !slices.ContainsFunc(known.seen, isOutdated) {
		return true, nil
	}
	if s.rows.Servers[spec.Source] == nil {
		return false, errors.New("the source is not configured")
	}
	constant, err := known.askForConstantKeys(ctx, target, rule)
	if err != nil {
		return false, err
	}
	needsScan := func() bool {
		for at, seen := range known.seen {
			if isOutdated(seen) && !slices.Contains(constant, at) {
				return true
			}
		}
		return false
	}
	if !needsScan() {
		return true, nil
	}
	t, err := tableOf(ctx, s.rows, rule)
	if err != nil {
		return false, err
	}
	var verifiers []func(context.Context, string) (bool, error)
	for _, template := range spec.Templates() {
		verifiers = append(verifiers, t.verifier(template))
	}
	take := func(keys []string) bool {
		for _, key := range keys {
			if at := rule.TemplateOf(key); at >= 0 && isOutdated(known.seen[at]) {
				known.count(ctx, rule, at, key, verifiers[at])
			}
		}
		return needsScan()
	}
	known.cursor, finished, err = scan(ctx, target, commonPattern(spec.TemplatePatterns()), known.cursor, now.Add(sliceFor), take)
	for at, counted := range known.counts { // a template need not have many keys
		if counted.mostHaveRows() {
			known.seen[at] = now
		}
	}
	return finished || !needsScan(), err
}

func isOutdated(seen time.Time) bool { return time.Since(seen) > rescoutEvery/2 }

// askForConstantKeys looks for the keys of the templates without a column, which needs no scan. It returns those templates.
func (x *sighting) askForConstantKeys(ctx context.Context, target *rediscache.Target, rule *mapping.Mapping) (templates []int, err error) {
	tuple := rule.TableTuple()
	if tuple == nil {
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

// count looks a key of a template up. The template counts as seen once enough of its keys show that most of them have rows.
func (x *sighting) count(ctx context.Context, rule *mapping.Mapping, at int, key string, hasRow func(context.Context, string) (bool, error)) {
	if hasRow == nil {
		x.seen[at] = time.Now()
		return
	}
	counted := &x.counts[at]
	if counted.keys == verifiedMax {
		return
	}
	own, err := hasRow(ctx, key)
	tuple, _ := rule.Parse(key)
	if err != nil || (!own && rule.Spills(tuple)) { // a later key decides, or the key has a longer form
		return
	}
	counted.keys++
	if own {
		counted.withRow++
	}
	if counted.keys >= samplesMax && counted.mostHaveRows() {
		x.seen[at] = time.Now()
	}
}

func (s *Scout) record(ctx context.Context, m fsm.Mapping, matched bool) bool {
	observed := fsm.ObserveTable{Mapping: m.Name, Index: m.Index, Changed: m.Changed, Matched: &matched}
	results, err := leader.Propose(ctx, s.log, proposeWithin, observed)
	return err == nil && !results[0].Refused()
}

// Unmatched returns why a mapping's templates may not be those of the application, and what to do. why is "" if Redis has had a
// key of each.
func (s *Scout) Unmatched(m fsm.Mapping) (why, next string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.found[m.Name]
	if known.revision != m.Revision {
		known = sighting{}
	}
	next = known.advice
	switch {
	case len(known.missing) > 0 && known.rowless:
		why = "most keys of the form " + known.missing[len(known.missing)-1] + " have no row, so the template may have the wrong column or spelling"
		return text.Clip(why, fsm.ErrorBytesMax), next
	case len(known.missing) > 0:
		why = "Redis has no key " + strings.Join(known.missing, " or ") + ", so the template may not be the application's"
		if known.similar != "" {
			why += "; " + known.similar
		}
		return text.Clip(why, fsm.ErrorBytesMax), next
	case m.Matched || known.missing != nil:
		return "", ""
	case known.denied:
		return "the account of target " + m.Target + " may not use SCAN, so it is unknown whether Redis has keys of this form",
			"quiesce mapping grants " + m.Name
	}
	return "the leader is still looking for a key of each template in Redis", ""
}
