package adopt

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

const (
	stepFor       = time.Second // that one request works, apart from its last call to a server
	surveysMax    = 4
	surveyKeptFor = 5 * time.Minute
	examinedMax   = 1_000_000 // keys of one database; a scan returns them in no order, so they are a fair sample
)

// Subject names what a survey looks at.
type Subject struct {
	Source *mysql.Source
	Table  string
	Target *rediscache.Target

	// CacheOf returns the name of the cache that has a key of the target's own database, or "".
	CacheOf func(key string) string
}

// Surveyor keeps the surveys of one node. Its zero value is ready, and its methods may be called from any goroutine.
type Surveyor struct {
	mu      sync.Mutex
	waiting []*survey // for their next request, the one that has waited longest first
}

// survey is one search. It belongs to the request that has taken it from the Surveyor.
type survey struct {
	Subject
	left   time.Time // when its last request ended
	result api.Survey

	table     *table
	databases []rediscache.Database // that are not finished
	cursor    uint64
	examined  uint64    // keys of the present database
	census    *census   // of the present database
	proposer  *proposer // nil while that is scanned
}

// Step advances the survey with the given id, or a new one if there is none.
func (s *Surveyor) Step(ctx context.Context, id string, subject Subject) (api.Survey, error) {
	x := s.take(id, subject)
	if x == nil {
		x = &survey{Subject: subject}
		if err := x.begin(ctx); err != nil {
			return api.Survey{}, err
		}
	}
	for deadline := time.Now().Add(stepFor); len(x.databases) > 0 && time.Now().Before(deadline); {
		if err := x.advance(ctx, deadline); err != nil {
			return api.Survey{}, err
		}
	}
	result := x.shown()
	if !result.Done {
		s.keep(x)
	}
	return result, nil
}

func (s *Surveyor) take(id string, subject Subject) *survey {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = slices.DeleteFunc(s.waiting, func(x *survey) bool { return time.Since(x.left) > surveyKeptFor })
	for i, x := range s.waiting {
		sameTable := x.Source.Where() == subject.Source.Where() && x.Table == subject.Table
		if x.result.ID == id && sameTable && x.Target == subject.Target {
			s.waiting = slices.Delete(s.waiting, i, i+1)
			return x
		}
	}
	return nil
}

func (s *Surveyor) keep(x *survey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x.left = time.Now()
	s.waiting = append(s.waiting, x)
	s.waiting = slices.Delete(s.waiting, 0, max(0, len(s.waiting)-surveysMax))
}

func (x *survey) begin(ctx context.Context) (err error) {
	if x.table, err = openTable(ctx, x.Source, x.Table); err != nil {
		return err
	}
	if x.databases, err = x.Target.Databases(ctx); err != nil {
		return &TargetError{err}
	}
	x.result = api.Survey{ID: rand.Text(), Table: x.Table, Source: x.Source.Name(), Target: x.Target.Name(), Database: x.databases[0].Number}
	for _, d := range x.databases {
		x.result.Keys += d.Keys
	}
	return nil
}

// advance works on the present database until it is finished or the deadline has passed.
func (x *survey) advance(ctx context.Context, deadline time.Time) error {
	number := x.databases[0].Number
	err := x.Target.InDatabase(number, func(target *rediscache.Target) error {
		if x.proposer == nil {
			return x.scan(ctx, target, deadline)
		}
		return x.propose(ctx, target, deadline)
	})
	if _, ofRedis := errors.AsType[*TargetError](err); ofRedis && number != x.result.Database && ctx.Err() == nil {
		x.result.Notes = append(x.result.Notes, fmt.Sprintf("Database %d has keys, but the target's account cannot scan it.", number))
		x.nextDatabase()
		return nil
	}
	return err
}

func (x *survey) scan(ctx context.Context, target *rediscache.Target, deadline time.Time) error {
	if x.census == nil {
		x.census = newCensus(x.Table, x.table.widths())
	}
	cursor, ended, err := scan(ctx, target, "*", x.cursor, deadline, func(keys []string) bool {
		for _, key := range keys {
			x.census.add(key)
		}
		x.examined += uint64(len(keys))
		x.result.Examined += uint64(len(keys))
		return x.examined < examinedMax
	})
	if err != nil {
		return err
	}
	if x.cursor = cursor; ended || x.examined >= examinedMax {
		x.proposer = &proposer{table: x.table, census: x.census, database: x.databases[0].Number, untried: x.census.forms.ranked()}
	}
	return nil
}

func (x *survey) propose(ctx context.Context, target *rediscache.Target, deadline time.Time) (err error) {
	for more := true; more; {
		if more, err = x.proposer.next(ctx, target); err != nil || time.Now().After(deadline) {
			return err
		}
	}
	cacheOf := x.CacheOf
	if x.proposer.database != x.result.Database {
		cacheOf = func(string) string { return "" }
	}
	uncovered, err := x.proposer.finish(ctx, target, func(key string) bool { return cacheOf(key) != "" })
	if err != nil {
		return err
	}
	var templates []api.SurveyedTemplate
	for _, p := range x.proposer.proposals {
		p.Cache = cacheOf(p.key)
		templates = append(templates, p.SurveyedTemplate)
	}
	x.result.Templates = append(x.result.Templates, withFamilies(templates)...)
	x.result.Uncovered = append(x.result.Uncovered, uncovered...)
	x.nextDatabase()
	return nil
}

func (x *survey) nextDatabase() {
	x.databases, x.cursor, x.examined, x.census, x.proposer = x.databases[1:], 0, 0, nil, nil
}

// shown returns the progress, and the findings once they are complete.
func (x *survey) shown() api.Survey {
	out := x.result
	out.Keys = max(out.Keys, out.Examined)
	if out.Done = len(x.databases) == 0; !out.Done {
		out.Templates, out.Uncovered = nil, nil
		return out
	}
	slices.SortStableFunc(out.Templates, func(a, b api.SurveyedTemplate) int {
		return cmp.Or(trueFirst(a.Caution == "", b.Caution == ""), trueFirst(a.Evidence == api.EvidenceValue, b.Evidence == api.EvidenceValue),
			cmp.Compare(b.Keys, a.Keys), cmp.Compare(a.Template, b.Template))
	})
	slices.SortStableFunc(out.Uncovered, func(a, b api.UncoveredKeys) int { return trueFirst(a.Related, b.Related) })
	return out
}
