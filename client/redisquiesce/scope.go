package redisquiesce

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/internal/statement"
)

// ErrCycle means that a loader has asked for its own key, directly or through other caches.
var ErrCycle = errors.New("loaders call each other in a cycle")

var errNoConnection = errors.New("the loader timed out while all connections of the pool were in use. Close your rows before you read a cache. " +
	"If its callers have open transactions, " +
	"read before the transaction begins, or let the loader use that transaction and pass redisquiesce.Bypass(ctx). Otherwise raise SetMaxOpenConns")

// scope is one running call of a loader. The loader's context has it, so that its statements and its reads of other caches are known.
type scope struct {
	cache    *Cache
	parent   *scope
	requests []request
	extra    bool      // it is an extra load, or a part of one
	deadline time.Time // of the loader's context

	statements  *statement.Trace
	observe     statement.Observer
	waitsBefore int64 // for connections
	ended       atomic.Bool
	canceled    atomic.Bool // its context, or that of an inner load, has ended, and the loader may have noticed

	mu           sync.Mutex
	lineage      lineage
	readsCaches  bool
	innerOutage  bool   // a read of another cache has met an outage
	unverifiable bool   // it has read a value whose changes no reader could notice
	obstacle     string // says why, if the cause will come back
}

type scopeKey struct{}

// scopeOf returns the running loader to which a context belongs, or nil.
func scopeOf(ctx context.Context) *scope {
	s, _ := ctx.Value(scopeKey{}).(*scope)
	if s == nil || s.ended.Load() {
		return nil
	}
	return s
}

// batchLoader returns an entry for each request, in the same order.
type batchLoader func(ctx context.Context, requests []request) ([]entry, error)

// loadOne is loadAll for the request's own loader.
func (c *Cache) loadOne(ctx context.Context, req request) (entry, error) {
	entries, err := c.loadAll(ctx, []request{req}, loadSingle)
	return entries[0], err
}

func loadSingle(ctx context.Context, requests []request) ([]entry, error) {
	e, err := requests[0].load(ctx)
	return []entry{e}, err
}

// loadAll calls a loader in a scope of its own, and returns entries that are ready to be stored. After an error, they say only whether
// the error is private, and whether it is an outage.
func (c *Cache) loadAll(ctx context.Context, requests []request, load batchLoader) ([]entry, error) {
	began := time.Now()
	loadedMs := requests[0].bound.nowMs()
	ctx, s := c.openScope(ctx, requests)
	entries, err := s.call(ctx, load)

	private := s.statements.UsedOlderTransaction() || errors.Is(err, sql.ErrTxDone)
	if err != nil {
		return slices.Repeat([]entry{{private: private, outage: s.isOutage(err)}}, len(requests)), s.explain(err)
	}

	for i := range entries {
		e := &entries[i]
		if hadOwnScope := !e.validAt.IsZero(); hadOwnScope {
			continue
		}
		e.validAt = began
		e.loadedMs = loadedMs
		e.private = private
		e.canceled = s.canceled.Load()
		e.cutOff = e.canceled && s.statements.HasConnection()
		e.slot = requests[i].slot
		e.tokenVersions = requests[i].tokenVersions
		if requests[i].prefix != "" {
			s.finish(&requests[i], e)
		}
	}
	return entries, nil
}

func (c *Cache) openScope(ctx context.Context, requests []request) (context.Context, *scope) {
	req := &requests[0]
	s := &scope{cache: c, parent: req.caller, requests: requests, extra: req.extra}
	if req.isTyped() && !c.bypasses(ctx) {
		s.observe = req.typed.observe
	}
	if c.app != nil {
		s.waitsBefore = c.app.ConnectionWaits()
	}

	var outer *statement.Trace
	if s.parent != nil {
		outer = s.parent.statements
		s.extra = s.extra || s.parent.extra
		if c.bypasses(ctx) { // the outer cache must cover these tables itself
			s.observe = s.parent.observe
		}
	}

	// A cache without a bound makes extra loads too, for a strict inner cache.
	isPartOfBatch := s.parent != nil && s.parent.loads(c, req.key)
	if req.extra && req.bound != nil && !isPartOfBatch {
		req.bound.loads.Add(1)
	}

	var loan *statement.Loan
	if req.job != nil {
		loan = &req.job.loan
		defer req.job.running.Store(s) // when it is complete
	}
	ctx, s.statements = statement.Start(ctx, outer, s.observe, loan, func() {
		if req.job != nil && !s.ended.Load() {
			req.job.makePrivate()
		}
	})
	return context.WithValue(ctx, scopeKey{}, s), s
}

// call runs the loader within its time limit, and returns its panic as an error.
func (s *scope) call(ctx context.Context, load batchLoader) (entries []entry, err error) {
	watched, end := watch(ctx, s.cache.o.load, s.requests[0].job.hasOwnersLoader())
	s.deadline, _ = watched.Context.Deadline()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v\n%s", errPanic, p, debug.Stack())
		}

		s.ended.Store(true)
		if end() {
			s.canceled.Store(true)
		}
		if s.canceled.Load() && err == nil {
			s.cache.warnOfCanceled.Do(func() {
				s.cache.o.log.Warn("a value is not cached, because its loader has returned it after its context had ended; "+
					"return the context's error, or give the loader and its callers more time", "key", s.requests[0].key)
			})
		}
	}()
	return load(watched, s.requests)
}

// isOutage reports whether a loader has failed because its source is unavailable. Any other error is its verdict on the row, such as
// "account suspended", which a stale value must not hide.
func (s *scope) isOutage(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	if slices.ContainsFunc(verdicts, is) {
		return false
	}
	if slices.ContainsFunc(outages, is) || errors.As(err, new(net.Error)) || s.statements.HasFailed() {
		return true
	}

	// If none of the loader's reads was visible, nothing shows that they have succeeded.
	s.mu.Lock()
	defer s.mu.Unlock()
	hasVisibleReads := s.statements.HasQueried() || s.readsCaches
	return s.innerOutage || !hasVisibleReads
}

var (
	verdicts = []error{ErrNotFound, sql.ErrNoRows, errNotEncoded}
	outages  = []error{context.Canceled, context.DeadlineExceeded, driver.ErrBadConn, sql.ErrConnDone, sql.ErrTxDone, client.ErrStopping, errPanic}
)

// explain adds the likely cause to a timeout. database/sql does not say who waits for a connection, so it is inferred: somebody has
// begun to wait during the load, and the loader has no connection. s may be nil.
func (s *scope) explain(err error) error {
	if s == nil || s.cache.app == nil || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errNoConnection) {
		return err
	}
	if s.statements.HasConnection() || s.cache.app.ConnectionWaits() == s.waitsBefore {
		return err
	}
	return fmt.Errorf("%w: %w", err, errNoConnection)
}

// finish gives a typed value its header and its lineage, and limits its life by what the loader has read.
func (s *scope) finish(req *request, e *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := req.typed
	s.warn(t, e)

	if req.job != nil && req.job.loadBatch != nil {
		t.fitBatches(len(s.requests), &s.lineage)
	}

	if s.lineage.partial || s.unverifiable {
		e.ttl = 0
	}
	if req.slot != req.key {
		e.ttl = min(e.ttl, sideFor)
	}

	parts := contents{id: []byte(t.id), lineage: s.lineage.encode(), row: e.value[headerBytes:]}
	needsFillID := identityBytes+len(parts.lineage)+len(parts.row) > smallBytesMax && !t.allowsStale
	if !s.readsCaches && !t.allowsStale && !needsFillID {
		copy(e.value, newHeader(req.prefix, e.loadedMs, t.id[0]))
		return
	}

	header := newHeader(envelopePrefix(req.prefix), e.loadedMs, t.id[0])
	if needsFillID {
		parts.id = newFillID(header)
	}
	e.value = parts.appendEnvelope(header)
}

// warn logs what the cache cannot follow about a loader. The caller holds mu.
func (s *scope) warn(t *valueType, e *entry) {
	if e.private {
		t.warn("a value is not cached, because its loader reads in the caller's transaction; "+
			"read the cache before the transaction begins, or pass redisquiesce.Bypass(ctx)", "")
	} else if s.obstacle != "" {
		t.warn("a value is not cached, because its loader "+s.obstacle, "")
	}
	if s.lineage.partial && len(s.requests) == 1 {
		t.warn("a value is not cached, because its loader reads too many cached keys. "+
			"Pass redisquiesce.Bypass(ctx) to those reads, and cover their tables with DependsOn", "", "limit", lineageKeysMax)
	}

	isUnseen := !s.statements.HasQueried() && !s.readsCaches && !e.private
	if t.observe != nil && isUnseen && e.value[headerBytes] == rowPresent {
		t.warn("a loader uses none of the instance's pools, so its tables and transactions are not checked. Open the pool with app.OpenDSN, "+
			"and pass the loader's context to each query. If it reads from replicas, it must heed redisquiesce.FromPrimary", "")
	}
}

// silenceOf returns the error with which the Redis of a cache has just failed to respond to the loader's caller, or nil. s may be nil.
func (s *scope) silenceOf(c *Cache) error {
	if s == nil || s.requests[0].job == nil || !c.sharesClientWith(s.cache) {
		return nil
	}
	return s.requests[0].job.silence
}

// loads reports whether a key is among those of the scope.
func (s *scope) loads(c *Cache, key string) bool {
	return s.cache == c && slices.ContainsFunc(s.requests, func(req request) bool { return req.key == key })
}

// admit prepares the reads that the loader makes in a cache. It returns ErrCycle if they ask for all keys of a running load.
func (s *scope) admit(ctx context.Context, c *Cache, requests []request) error {
	asked := make(map[string]bool, len(requests))
	for i := range requests {
		req := &requests[i]
		asked[req.key] = true
		req.caller = s
		req.allowStale = 0 // the outer value would keep a stale value for much longer
		req.bound = req.bound.tightenedTo(s.requests[0].bound)
	}

	var path []string
	for outer := s; outer != nil; outer = outer.parent {
		path = slices.Insert(path, 0, outer.requests[0].key)
		if t := requests[0].typed; t != nil && t == outer.requests[0].typed {
			t.recursive.begin(loaderHabitFor)
		}

		hasOtherKeys := slices.ContainsFunc(outer.requests, func(req request) bool { return !asked[req.key] })
		if outer.cache == c && !hasOtherKeys {
			return fmt.Errorf("%w: %s needs %s", ErrCycle, strings.Join(path, " needs "), path[0])
		}

		// One row of a batch may refer to another, as in a tree. The inner read must not wait for the batch's own lease.
		if j := outer.requests[0].job; j != nil && outer.cache == c {
			j.releaseLeases(ctx, func(key string) bool { return asked[key] })
		}
	}
	return nil
}

// inherit adds the result of an inner read to the lineage.
func (s *scope) inherit(c *Cache, req *request, e entry, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readsCaches = true
	s.innerOutage = s.innerOutage || e.outage
	if e.canceled {
		s.canceled.Store(true)
	}

	stored, ttl := c.stored(e)
	isStorable := ttl > 0 && !e.private
	isCached := e.slot != "" && (e.hit || e.stale || isStorable)
	switch {
	case !c.sharesClientWith(s.cache):
		s.obstacle = "reads a cache of another Redis client; give both caches the same client"
	case e.private:
		s.obstacle = "passes its transaction to another cache; read that cache outside the transaction"
	}
	if err != nil || !isCached || s.obstacle != "" {
		s.unverifiable = true
		return
	}

	s.lineage.addKeys(keyVersion{e.slot, versionOf([]byte(stored))})
	s.lineage.addKeys(e.tokenVersions...)
	if req.bound != nil {
		s.lineage.addAge(req.bound.inheritedName(), e.loadedMs)
	}
	if req.isTyped() {
		inner, _ := decodeLineage(contentsOf(e.value).lineage) // a damaged lineage would have been a miss
		s.lineage.addKeys(inner.keys...)
		for name, loadedMs := range inner.oldestMs {
			s.lineage.addAge(name, loadedMs)
		}
	}
}

func (c *Cache) sharesClientWith(other *Cache) bool {
	return c == other || (isKey(c.client) && c.client == other.client)
}
