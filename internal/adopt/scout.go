package adopt

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/pause"
	"github.com/quiescehq/quiesce/internal/rediscache"
	"github.com/quiescehq/quiesce/internal/text"
)

const (
	scoutEvery    = 500 * time.Millisecond // at most, while a template has had no key
	restPerScan   = 10                     // after a scan in vain, Redis is left alone for this many times as long
	rescoutEvery  = time.Hour              // a new version of the application may use other keys
	goneAfter     = 24 * time.Hour
	proposeWithin = 10 * time.Second
)

// Log is the part of the replicated log that the Scout uses.
type Log interface {
	Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error)
	View(f func(*fsm.State))
}

// Scout looks for a key of each template that readers fill. Its methods may be called from any goroutine, also within Log.View.
type Scout struct {
	log      Log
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

	missing []string // the templates without a key; nil before the end of the first scan
	similar string
	denied  bool
}

// NewScout returns a task, and starts nothing.
func NewScout(log Log, targets map[string]*rediscache.Target, compiled *mapping.Cache) *Scout {
	return &Scout{log: log, targets: targets, compiled: compiled, found: map[string]sighting{}}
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
	outdated := func(seen time.Time) bool { return began.Sub(seen) > rescoutEvery/2 }
	var err error
	if slices.ContainsFunc(known.seen, outdated) {
		_, _, err = scan(ctx, target, commonPattern(rule.Spec().KeyPatterns()), 0, time.Time{}, func(keys []string) bool {
			for _, key := range keys {
				if at := rule.TemplateOf(key); at >= 0 {
					known.seen[at] = began
				}
			}
			return slices.ContainsFunc(known.seen, outdated)
		})
	}
	if known.denied = denied(err); err != nil { // the deliveries report a target that does not answer
		known.due = time.Now().Add(restPerScan * scoutEvery)
		return known
	}
	known.missing = []string{}
	for i, seen := range known.seen {
		if began.Sub(seen) > goneAfter {
			known.missing = append(known.missing, templates[i])
		}
	}
	matched := len(known.missing) == 0
	if !matched {
		known.similar = Similar(ctx, target, rule, known.missing[0])
	}
	if recorded := matched == m.Matched || s.record(ctx, m, matched); !matched || !recorded {
		known.due = time.Now().Add(restPerScan * time.Since(began))
	}
	return known
}

func (s *Scout) record(ctx context.Context, m fsm.Mapping, matched bool) bool {
	ctx, cancel := context.WithTimeout(ctx, proposeWithin)
	defer cancel()
	observed := fsm.ObserveTable{Mapping: m.Name, Index: m.Index, Changed: m.Changed, Matched: &matched}
	results, err := s.log.Propose(ctx, fsm.Op{Command: observed})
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
	switch {
	case len(known.missing) > 0:
		why = "Redis has no key " + strings.Join(known.missing, " or ") + ", so the template may not be the application's"
		if known.similar != "" {
			why += "; " + known.similar
		}
		return text.Clip(why, fsm.ErrorBytesMax), "quiesce cache adopt " + text.Shell(m.Table) + " lists the keys that Redis has"
	case m.Matched || known.missing != nil:
		return "", ""
	case known.denied:
		return "the account of target " + m.Target + " may not use SCAN, so it is unknown whether Redis has keys of this form",
			"quiesce mapping grants " + m.Name
	}
	return "the leader is still looking for a key of each template in Redis", ""
}
