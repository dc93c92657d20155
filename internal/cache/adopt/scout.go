package adopt

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	rescoutEvery  = time.Hour // a new version of the application may use other keys
	planCountsFor = 10 * time.Minute
	proposeWithin = 10 * time.Second
)

// ScoutParts has the dependencies of a Scout. All are required.
type ScoutParts struct {
	Log      leader.Log
	Rows     *shard.Reader
	Targets  map[string]rediscache.Target
	Mappings *mapping.Cache

	// Holds reports whether a cache must leave its keys alone for now. It is called within Log.View.
	Holds func(fsm.Mapping) bool
	// Deleted is called after keys of a target were deleted without an event.
	Deleted func(target string)
	// Delivered returns how many changes of a cache this node has delivered.
	Delivered func(cache string) uint64
}

// Scout checks the keys of the caches that readers fill. Its methods other than [Scout.Readers] may be called from any goroutine,
// also within Log.View.
type Scout struct {
	ScoutParts

	mu      sync.Mutex
	watches map[string]*watch        // by mapping
	planned map[templateIn]time.Time // when a plan last saw keys of a template

	isFollowed map[string]bool // by target: this leader has looked at its caches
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

// NewScout returns a Scout, and starts nothing.
func NewScout(parts ScoutParts) *Scout {
	return &Scout{ScoutParts: parts, watches: map[string]*watch{}, planned: map[templateIn]time.Time{}, isFollowed: map[string]bool{}}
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

// Readers takes the next step with each check of a target, and returns those that want keys now. Only the goroutine that serves
// these readers may call it for that target.
func (s *Scout) Readers(ctx context.Context, target string) (readers []keyscan.Reader) {
	for _, w := range s.watchesOf(target) {
		readers = append(readers, w.readers(ctx)...)
	}
	return readers
}

// watchesOf follows the mappings of a target, and returns their watches.
func (s *Scout) watchesOf(target string) (watches []*watch) {
	var records []fsm.Mapping
	s.Log.View(func(state *fsm.State) {
		state.Mappings("", func(m fsm.Mapping) bool {
			if m.Target == target {
				records = append(records, m)
			}
			return true
		})
	})

	s.mu.Lock()
	present := map[string]*watch{}
	for _, m := range records {
		w := s.watches[m.Name]
		if w == nil || w.revision != m.Revision || w.inactive != m.Inactive {
			w = &watch{Scout: s, target: s.Targets[target], revision: m.Revision, inactive: m.Inactive, isInherited: !s.isFollowed[target]}
		}
		present[m.Name] = w
		watches = append(watches, w)
	}
	maps.DeleteFunc(s.watches, func(_ string, w *watch) bool { return w.target == s.Targets[target] })
	maps.Copy(s.watches, present)
	s.isFollowed[target] = true
	s.mu.Unlock()

	for i, w := range watches {
		w.follow(records[i])
	}
	return watches
}

// Forget drops all findings, because this node no longer leads.
func (s *Scout) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.watches)
	clear(s.isFollowed)
}

// findingsOf returns what is known about the present revision of a mapping.
func (s *Scout) findingsOf(m fsm.Mapping) findings {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.watches[m.Name]; w != nil && w.revision == m.Revision {
		return w.shown
	}
	return findings{}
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

// Unmatched returns why a mapping's templates may not be those of the application, and what to do. why is "" if Redis has had a
// key of each.
func (s *Scout) Unmatched(m fsm.Mapping) (why, next string) {
	found := s.findingsOf(m)
	if found.shardDoubt != "" {
		return found.shardDoubt, ""
	}

	known := found.templates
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
func (s *Scout) Note(m fsm.Mapping) string { return s.findingsOf(m).templates.note }

// OtherSpelling returns the last key that was found in a spelling that no change of its row invalidates, or the zero value.
func (s *Scout) OtherSpelling(m fsm.Mapping) spot.Spelling {
	if m.Misspelled != "" { // it counts until a look has shown that it is gone
		return spot.Spelling{Key: m.Misspelled, FoundAt: math.MaxUint64, IsPermanent: true}
	}
	if found := s.findingsOf(m); found.spellingIndex == m.Index {
		return found.spelling
	}
	return spot.Spelling{}
}
