package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"sync"
	"sync/atomic"
	"time"
)

// The built-in classes and their deadlines.
const (
	ClassLocal    = "local"    // this process, its database, its cache
	ClassService  = "service"  // other services of the same company
	ClassExternal = "external" // services of others
)

const (
	// ClassesMax is the largest number of classes of an instance, because each is a counter that is reported to the
	// cluster.
	ClassesMax = 8
	// ConcurrentDefault is how many requests and calls of a class may run at once.
	ConcurrentDefault = 100
)

var builtinDeadlines = map[string]time.Duration{
	ClassLocal:    100 * time.Millisecond,
	ClassService:  800 * time.Millisecond,
	ClassExternal: 3 * time.Second,
}

var (
	// ErrClassFull means that the largest allowed number of requests and calls of a class is running.
	ErrClassFull = errors.New("client: the class is full")
	// ErrCircuitOpen means that the circuit breaker of a class refuses calls.
	ErrCircuitOpen = errors.New("client: the circuit is open")
	// ErrClassDeadline is the cause of a context that ended at the deadline of its class.
	ErrClassDeadline = errors.New("client: over the deadline of the class")
	// ErrNotCounted is passed to a Breaker when work has ended without showing whether the protected service works.
	ErrNotCounted = errors.New("client: not counted")
)

// ClassError describes which class refused or ended work. Its cause is ErrClassFull, ErrCircuitOpen or
// ErrClassDeadline.
type ClassError struct {
	Class string
	Err   error
}

func (e *ClassError) Error() string { return fmt.Sprintf("class %s: %v", e.Class, e.Err) }
func (e *ClassError) Unwrap() error { return e.Err }

// Breaker decides whether a class takes more work: a circuit breaker, such as that of package breaker.
//
// Allow is called before each request or call, possibly by many goroutines at once, and must not block. An error
// refuses the work. Otherwise done is called once when the work ends: with nil for a success, ErrNotCounted for
// neither, and any other error for a failure.
type Breaker interface {
	Allow() (done func(err error), err error)
}

// Class groups work by how far it reaches. Its running requests and calls are counted and limited, and get a deadline.
// It is for incoming requests ([Class.Handler]) and outgoing calls ([Class.Do]), and may be shared.
type Class struct {
	name     string
	deadline time.Duration
	max      int64
	breaker  Breaker
	fails    func(error) bool
	log      *slog.Logger

	inFlight atomic.Int64
	overdue  sparse
	unseen   *sync.Once // of the instance, see CheckContext

	refusedFull, refusedOpen atomic.Uint64
}

// ClassOption configures a class.
type ClassOption func(*Class)

// Concurrent sets how many requests and calls of the class may run at once.
func Concurrent(n int) ClassOption { return func(c *Class) { c.max = int64(n) } }

// WithBreaker adds a circuit breaker to the class. It does not see work that the limit refuses, because that is no sign
// of trouble.
func WithBreaker(b Breaker) ClassOption { return func(c *Class) { c.breaker = b } }

// Failures sets which errors of Do the breaker counts as failures. It counts all others as successes, such as a "not
// found" from a healthy service. By default every error is a failure.
func Failures(fails func(error) bool) ClassOption { return func(c *Class) { c.fails = fails } }

// classes has the classes of one instance.
type classes struct {
	mu     sync.Mutex
	byName map[string]*Class
	unseen sync.Once
}

var className = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,31}$`)

// Class returns a class, and creates it at the first call. A deadline of 0 means that of the built-in class, or that of
// the first call. The number of its running requests and calls is reported as in_flight.<name>.
//
// Like http.Handle, it panics on mistakes in the program: an invalid name, a new class without a deadline, options that
// differ from the first call's, or more than ClassesMax classes.
func (a *App) Class(name string, deadline time.Duration, opts ...ClassOption) *Class {
	s := &a.gate.classes
	s.mu.Lock()
	defer s.mu.Unlock()
	if c, made := s.byName[name]; made {
		if len(opts) > 0 || deadline != 0 && deadline != c.deadline {
			panic(fmt.Sprintf("client: class %q was made with a deadline of %v; give the options where it is made", name, c.deadline))
		}
		return c
	}
	c := newClass(name, deadline, a.log, opts)
	if len(s.byName) >= ClassesMax {
		panic(fmt.Sprintf("client: class %q is one above %d", name, ClassesMax))
	}
	if s.byName == nil {
		s.byName = map[string]*Class{}
	}
	s.byName[name] = c
	c.unseen = &s.unseen
	count := func(refused *atomic.Uint64, why turnedAway) {
		a.Total("class_refused", "Requests and calls that a class has refused, by reason.", refused.Load, "class", name, "reason", string(why.code))
	}
	count(&c.refusedFull, refusedFull)
	count(&c.refusedOpen, refusedCircuit)
	a.Counter("in_flight."+name, func() uint64 { return uint64(c.InFlight()) })
	return c
}

func newClass(name string, deadline time.Duration, log *slog.Logger, opts []ClassOption) *Class {
	if deadline == 0 {
		deadline = builtinDeadlines[name]
	}
	c := &Class{name: name, deadline: deadline, max: ConcurrentDefault, log: log}
	for _, o := range opts {
		o(c)
	}
	if !className.MatchString(name) || deadline <= 0 || c.max <= 0 {
		panic(fmt.Sprintf("client: class %q with a deadline of %v and room for %d", name, deadline, c.max))
	}
	return c
}

// Name returns the name of the class.
func (c *Class) Name() string { return c.name }

// InFlight returns the number of running requests and calls of the class.
func (c *Class) InFlight() int64 { return c.inFlight.Load() }

// Do calls work under the limits of the class. It returns a *ClassError if too many calls are running or the circuit is
// open. The context of work ends at the deadline of the class, or earlier with ctx. Otherwise Do returns the error of
// work, which must obey its context.
//
// The breaker counts an error as a failure, and also a passed deadline, whatever work returned. That includes the
// deadline of ctx, unless it left work less than 20 ms. It does not count calls whose ctx was canceled, or that another
// class refused. See [Failures].
func (c *Class) Do(ctx context.Context, work func(ctx context.Context) error) error {
	t, err := c.begin(ctx)
	if err != nil {
		return err
	}
	if deadline, limited := ctx.Deadline(); limited {
		t.hadFairTime = time.Until(deadline) >= fairTimeMin
	}
	err = errPanic
	defer func() { t.end(c.judge(err)) }()
	err = work(t.ctx)
	return err
}

// fairTimeMin is how much of its deadline a caller must have left for a timeout to count against the dependency. With less,
// earlier work has used the time.
const fairTimeMin = 20 * time.Millisecond

var errPanic = errors.New("client: the work ended in a panic")

func (c *Class) judge(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrClassFull), errors.Is(err, ErrCircuitOpen), errors.Is(err, ErrStopping):
		return ErrNotCounted
	case c.fails != nil && err != errPanic && !c.fails(err):
		return nil
	}
	return err
}

// turn is one request or call of a class.
type turn struct {
	class  *Class
	parent context.Context
	ctx    context.Context
	cancel context.CancelFunc
	over   *ClassError // cause of ctx if the deadline ended it
	quiet  func() bool
	done   func(error) // nil without a breaker

	hadFairTime bool // see fairTimeMin; never set for a request, because a remote client may choose its deadline
}

// begin admits a request or call, or refuses it.
func (c *Class) begin(parent context.Context) (*turn, error) {
	if !c.enter() {
		c.refusedFull.Add(1)
		return nil, c.refused(parent, ErrClassFull)
	}
	t := &turn{class: c, parent: parent, over: &ClassError{Class: c.name, Err: ErrClassDeadline}}
	if c.breaker != nil {
		done, err := c.breaker.Allow()
		if err != nil {
			c.inFlight.Add(-1)
			c.refusedOpen.Add(1)
			return nil, c.refused(parent, ErrCircuitOpen)
		}
		t.done = done
	}
	t.ctx, t.cancel = context.WithTimeoutCause(parent, c.deadline, t.over)
	t.quiet = context.AfterFunc(t.ctx, func() {
		if t.late() {
			c.reportOverdue(parent)
		}
	})
	return t, nil
}

// enter increments the number of running calls if that is allowed. Refused calls are never counted, not even for a
// moment, because they would block allowed ones.
func (c *Class) enter() bool {
	for {
		n := c.inFlight.Load()
		if n >= c.max {
			return false
		}
		if c.inFlight.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (c *Class) refused(ctx context.Context, why error) error {
	if v := visitOf(ctx); v != nil {
		v.refused.Store(true)
	}
	return &ClassError{Class: c.name, Err: why}
}

// late reports whether the context ended at the deadline of the class, and not by the caller's context.
func (t *turn) late() bool { return context.Cause(t.ctx) == error(t.over) }

// end decrements the number of running calls and reports the outcome to the breaker.
func (t *turn) end(err error) {
	t.quiet()
	switch {
	case t.late():
		err = t.over
	case t.hadFairTime && errors.Is(t.parent.Err(), context.DeadlineExceeded):
		err = context.DeadlineExceeded
	case t.parent.Err() != nil:
		err = ErrNotCounted
	}
	t.cancel()
	t.class.inFlight.Add(-1)
	if t.done != nil {
		t.done(err)
	}
}

// overdueEvery is the shortest time between two log lines about a slow dependency.
const overdueEvery = time.Second

func (c *Class) reportOverdue(ctx context.Context) {
	n := c.overdue.next(overdueEvery)
	if n == 0 {
		return
	}
	route := ""
	if v := visitOf(ctx); v != nil {
		route = v.route()
	}
	c.log.Warn("over the deadline", "class", c.name, "deadline", c.deadline, "route", route, "times", n)
}

// sparse limits how often a frequent event is logged.
type sparse struct {
	mu    sync.Mutex
	last  time.Time
	since int
}

// next counts one event. It returns the number of events since its last result, or 0 if that was less than a period
// ago.
func (s *sparse) next(period time.Duration) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.since++
	if now := time.Now(); now.Sub(s.last) >= period {
		n := s.since
		s.last, s.since = now, 0
		return n
	}
	return 0
}
