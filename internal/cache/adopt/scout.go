package adopt

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	scoutEvery    = 500 * time.Millisecond // at most, while a template has had no key
	sliceFor      = 2 * time.Second        // that one mapping is scanned before the next one has its turn
	verifiedMax   = 100                    // keys of one template whose rows are looked up in a scan
	rescoutEvery  = time.Hour              // a new version of the application may use other keys
	planCountsFor = 10 * time.Minute
	goneAfter     = 24 * time.Hour
	proposeWithin = 10 * time.Second
)

// ScoutParts has the dependencies of a Scout. All are required.
type ScoutParts struct {
	Log      leader.Log
	Rows     *shard.Reader
	Targets  map[string]*rediscache.Target
	Mappings *mapping.Cache

	// Holds reports whether a cache must leave its keys alone for now. It is called within Log.View.
	Holds func(fsm.Mapping) bool
	// Deleted is called after keys of a target were deleted without an event.
	Deleted func(target string)
}

// Scout looks for a key of each template that readers fill. Its methods may be called from any goroutine, also within Log.View.
type Scout struct {
	ScoutParts

	mu      sync.Mutex
	found   map[string]sighting      // by mapping
	spelled map[string]spellings     // by mapping
	planned map[templateIn]time.Time // when a plan last saw keys of a template

	misspelled map[string]misspelling // by mapping
}

// templateIn identifies a template before its cache exists.
type templateIn struct {
	source, target string
	table          mapping.TableName
	template       string
}

func placeOf(spec mapping.Spec, template string) templateIn {
	return templateIn{spec.Source, spec.Target, spec.TableName(), template}
}

// NewScout returns a task, and starts nothing.
func NewScout(parts ScoutParts) *Scout {
	return &Scout{ScoutParts: parts, found: map[string]sighting{},
		spelled: map[string]spellings{}, planned: map[templateIn]time.Time{}, misspelled: map[string]misspelling{}}
}

// Saw takes over what the plan of a cache has found, because the new cache may remove those keys before the Scout looks.
func (s *Scout) Saw(spec mapping.Spec, found []Template) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.planned, func(_ templateIn, at time.Time) bool { return time.Since(at) > planCountsFor })
	for _, t := range found {
		if t.Tally.Confirms() {
			s.planned[placeOf(spec, t.Text)] = time.Now()
		} else if t.Tally.keys() > 0 {
			delete(s.planned, placeOf(spec, t.Text))
		}
	}
}

// seenAtFirst returns when each template of a mapping that the Scout does not know yet has had a key.
func (s *Scout) seenAtFirst(m fsm.Mapping, spec mapping.Spec) (seen []time.Time) {
	if m.Matched { // by a former leader
		return slices.Repeat([]time.Time{time.Now()}, len(spec.Templates()))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, template := range spec.Templates() {
		seen = append(seen, s.planned[placeOf(spec, template)])
	}
	return seen
}

// Name is the task's name in logs.
func (s *Scout) Name() string { return "scout" }

// Run scans the targets until ctx ends, and then returns nil.
func (s *Scout) Run(ctx context.Context) error {
	var running sync.WaitGroup
	for name, target := range s.Targets {
		running.Go(func() {
			var scans map[string]*keyScans
			for pause.For(ctx, scoutEvery) == nil {
				scans = s.scanAdopted(ctx, name, target, scans)
				s.lookAtSpellings(ctx, name, target)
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
	clear(s.spelled)
	clear(s.misspelled)
	return nil
}

// keyScans has the scans of all keys of an adopted cache. They begin anew when its record changes.
type keyScans struct {
	index    uint64
	rule     *mapping.Mapping // nil unless the cache is adopted, and has templates
	expiries expiryScan
	cases    caseScan
}

// scanAdopted goes on with the scans that are due in a target, and returns their progress by mapping.
func (s *Scout) scanAdopted(ctx context.Context, name string, target *rediscache.Target, former map[string]*keyScans) map[string]*keyScans {
	var records []fsm.Mapping
	s.Log.View(func(state *fsm.State) {
		state.Mappings("", func(m fsm.Mapping) bool {
			if m.Target == name && m.Changed == "" && !m.IsBeingRemoved() {
				records = append(records, m)
			}
			return true
		})
	})

	scans := map[string]*keyScans{}
	for _, m := range records {
		x := former[m.Name]
		if x == nil || x.index != m.Index {
			x = &keyScans{index: m.Index}
			rule, err := s.Mappings.Compile(m.Name, m.Revision, m.Spec, m.Columns)
			if err == nil && !rule.NeedsRow() && len(rule.Spec().Templates()) > 0 {
				x.rule = rule
			}
		}
		scans[m.Name] = x
		if x.rule == nil {
			continue
		}

		if m.OldKeysUntil == fsm.TokenMax && time.Now().After(x.expiries.due) {
			s.scanExpiries(ctx, target, m, x.rule, &x.expiries)
		}
		spec := x.rule.Spec()
		seeksCases := x.rule.HasOtherSpellings() && !spec.AcceptSpellings && s.Rows.Servers[spec.Source] != nil
		if seeksCases && time.Now().After(x.cases.due) {
			s.scanCases(ctx, target, m, x.rule, &x.cases)
		}
	}
	return scans
}

// due returns the mappings of a target that need a scan, and forgets those that are gone.
func (s *Scout) due(target string) (due []fsm.Mapping) {
	s.Log.View(func(state *fsm.State) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for name, known := range s.found {
			if m, _ := state.Mapping(name); m.Revision != known.revision || m.Inactive != known.inactive {
				delete(s.found, name)
				delete(s.spelled, name)
			}
		}
		maps.DeleteFunc(s.misspelled, func(name string, known misspelling) bool {
			m, _ := state.Mapping(name)
			return m.Index != known.index
		})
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
	known.inactive = m.Inactive
	known.revision, known.due = m.Revision, time.Now().Add(rescoutEvery)
	if rule, err := s.Mappings.Compile(m.Name, m.Revision, m.Spec, m.Columns); err == nil && rule.Spec().ReadersFill() {
		known = s.search(ctx, target, m, rule, known)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found[m.Name] = known
}

// search scans until each template has enough keys, and records the result in the log.
func (s *Scout) search(ctx context.Context, target *rediscache.Target, m fsm.Mapping, rule *mapping.Mapping, known sighting) sighting {
	spec, began := rule.Spec(), time.Now()
	known.seen = slices.Clone(known.seen)
	if len(known.seen) != len(spec.Templates()) {
		known.seen = s.seenAtFirst(m, spec)
	}
	known.counts = slices.Clone(known.counts)
	if len(known.counts) != len(spec.Templates()) {
		known.counts = make([]Tally, len(spec.Templates()))
	}

	finished, err := s.scanSlice(ctx, target, rule, &known)
	known.took += time.Since(began)
	known.denied = rediscache.LacksRight(err)
	if err != nil { // the deliveries report a server that does not answer
		return known.resting()
	}

	missing := known.weigh(spec)
	matched := len(missing) == 0
	if !finished && !matched {
		known.due = time.Now()
		return known
	}

	known.conclude(spec, missing)
	if !matched {
		known.similar = Similar(ctx, target, rule, missing[0])
		known.advice = s.surveyAdvice(m.Name, spec)
	}

	recorded := matched == m.Matched || s.record(ctx, m, matched)
	if !matched || !recorded {
		return known.resting()
	}
	if !finished && slices.ContainsFunc(known.seen, isOutdated) {
		known.due = time.Now()
		return known
	}
	return known.satisfied(spec, finished)
}

// surveyAdvice names the survey of a cache's table, or of one of its shards. It returns "" for a pattern without shards.
func (s *Scout) surveyAdvice(name string, spec mapping.Spec) string {
	if spec.Sharded {
		var alike [][]fsm.Shard
		s.Log.View(func(state *fsm.State) { alike = shard.ByShape(state.Shards(name)) })
		if len(alike) == 0 {
			return ""
		}
		usual := alike[0][0]
		spec = mapping.Spec{Source: usual.Source, Database: usual.Database, Table: usual.Table, Target: spec.Target}
	}
	return Command(spec) + " # lists the keys that Redis has"
}

// scanSlice continues the search for the keys of the templates, and reports whether it is finished.
func (s *Scout) scanSlice(ctx context.Context, target *rediscache.Target, rule *mapping.Mapping, known *sighting) (finished bool, err error) {
	spec := rule.Spec()
	if s.Rows.Servers[spec.Source] == nil {
		return false, errors.New("the source is not configured")
	}

	known.constant, err = known.askForConstantKeys(ctx, target, rule)
	if err != nil || !known.needsScan(spec) {
		return true, err
	}

	t, err := tableOf(ctx, s.Rows, rule)
	if err != nil {
		return false, err
	}

	counter := newTallier(t, target, rule, s.cachesOf(spec.Target))
	isWanted := func(at int) bool { return known.wantsKeys(spec, at) }
	take := func(keys []string) bool {
		for _, key := range keys {
			if at := counter.templateFor(ctx, key, isWanted); at >= 0 && isWanted(at) {
				_ = counter.count(ctx, &known.counts[at], at, key) // a later key decides
			}
		}
		return known.needsScan(spec)
	}

	known.cursor, finished, err = scan(ctx, target, commonPattern(spec.TemplatePatterns()), known.cursor, time.Now().Add(sliceFor), take)
	return finished || !known.needsScan(spec), err
}

func (s *Scout) cachesOf(target string) (caches []Cache) {
	s.Log.View(func(state *fsm.State) {
		state.Mappings("", func(m fsm.Mapping) bool {
			rule, err := s.Mappings.Compile(m.Name, m.Revision, m.Spec, m.Columns)
			if err == nil && m.Target == target {
				caches = append(caches, Cache{Name: m.Name, Rule: rule})
			}
			return true
		})
	})
	return caches
}

func (s *Scout) record(ctx context.Context, m fsm.Mapping, matched bool) bool {
	observed := observe.TemplatesMatched(m, matched)
	results, err := leader.Propose(ctx, s.Log, proposeWithin, observed)
	return err == nil && !results[0].Refused()
}

// Unmatched returns why a mapping's templates may not be those of the application, and what to do. why is "" if Redis has had a
// key of each.
func (s *Scout) Unmatched(m fsm.Mapping) (why, next string) {
	if why, next = s.spellingsOf(m).misspelled(); why != "" {
		return why, next
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.found[m.Name]
	if known.revision != m.Revision {
		known = sighting{}
	}

	next = known.advice
	switch {
	case known.against != "":
		return text.Clip(known.against, fsm.ErrorBytesMax), next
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

// Note returns what speaks against a template that counts as seen, or "".
func (s *Scout) Note(m fsm.Mapping) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.found[m.Name]; known.revision == m.Revision {
		return known.note
	}
	return ""
}
