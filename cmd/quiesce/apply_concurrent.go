package main

import (
	"bytes"
	"cmp"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Checking a cache takes the leader dozens of round trips to its servers, and it shares most of them among requests that arrive together.
// So the caches of a file are planned, added and awaited in groups.
const (
	cachesAtOnce = 64
	plansAtFirst = 16
	costlyAtOnce = 4 // which leaves half of a source's connections to the deliveries
)

// isCostly reports whether the checks of an entry cannot be shared.
func isCostly(entry appfile.Cache) bool {
	request, spec := entry.Request, mapping.SpecOf(entry.Request.Spec)
	examinesKeys := request.Adopt || spec.Mode == mapping.Invalidate
	return examinesKeys || spec.TableName().IsPattern() || len(spec.Sources) > 0
}

// firstGroup returns as many of the first items as a group of a size can have.
func firstGroup[T any](items []T, size int, isCostly func(T) bool) []T {
	items = items[:min(len(items), size)]
	costly := 0
	for i, item := range items {
		if isCostly(item) {
			costly++
		}
		if costly > costlyAtOnce {
			return items[:i]
		}
	}
	return items
}

// nextPlanSize returns the size of the next group of plans. It doubles only if twice the time would be far from the timeout.
func nextPlanSize(size int, took, timeout time.Duration) int {
	switch {
	case took > timeout/2:
		return max(size/2, plansAtFirst)
	case took < timeout/4:
		return min(2*size, cachesAtOnce)
	}
	return size
}

// isIndependent reports whether a change may be made beside others. A changed or removed cache may free keys for a later one, a prefix
// is checked against the caches that exist, and triggers lock the application's tables.
func (c *change) isIndependent() bool {
	addsCache := c.Kind == kindCache && c.Action == actionAdd
	return addsCache && len(c.cache.spec.Prefixes) == 0 && c.cache.spec.GuardPrefix == "" && c.cache.spec.Way != mapping.WayTrigger
}

// nextGroup returns the first of some changes, with those after it that can be made at the same time.
func nextGroup(changes []*change, size int) []*change {
	group := firstGroup(changes, size, func(c *change) bool { return c.isCostly })
	if dependent := slices.IndexFunc(group, func(c *change) bool { return !c.isIndependent() }); dependent >= 0 {
		return group[:max(dependent, 1)]
	}
	return group
}

// groupSizer chooses how many caches are added at once. The requests of a group wait for each other, so slow servers get fewer of
// them, and none comes near its timeout.
type groupSizer struct {
	size     int
	timeout  time.Duration
	quickest time.Duration // of the groups so far; it is spent on round trips, which overlap
}

// note takes the time of a group. Only the part beyond the quickest time is due to load, and would double with the size.
func (s *groupSizer) note(took time.Duration) {
	s.quickest = min(cmp.Or(s.quickest, took), took)
	ifDoubled := took + (took - s.quickest)
	firstAttempt := s.timeout * 2 / 3

	switch {
	case took > firstAttempt:
		s.size = max(s.size/2, 1)
	case ifDoubled < firstAttempt:
		s.size = min(2*s.size, cachesAtOnce)
	}
}

// concurrently calls work with each change of a group, and returns the errors. It prints what it would print if it took one change after
// the other: the heading of each, and then its report.
func (p *filePlan) concurrently(group []*change, heading func(*change), work func(*change) error) []error {
	errs := make([]error, len(group))
	if len(group) == 1 {
		heading(group[0])
		errs[0] = p.indented(func() error { return work(group[0]) })
		return errs
	}

	reports := make([]heldOutput, len(group))
	workers := make([]sync.WaitGroup, len(group))
	for i, c := range group {
		c.cache.cli = p.reportingTo(&reports[i])
		workers[i].Go(func() { errs[i] = work(c) })
	}

	for i, c := range group {
		heading(c)
		reports[i].release(p.out)
		workers[i].Wait()
		if c.cache.changed.Load() {
			p.changed.Store(true)
		}
		c.cache.cli = p.cli
	}
	return errs
}

// reportingTo returns a command line with the same client that prints an indented report elsewhere.
func (c *cli) reportingTo(out io.Writer) *cli {
	return &cli{getenv: c.getenv, out: out, err: c.err, addrs: c.addrs, key: c.key, format: c.format, timeout: c.timeout, by: c.by,
		indent: reportIndent, shared: c.shared}
}

// heldOutput keeps what is written to it until it is released.
type heldOutput struct {
	mu   sync.Mutex
	held bytes.Buffer
	out  io.Writer // nil before the release
}

func (h *heldOutput) Write(text []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.out == nil {
		return h.held.Write(text)
	}
	return h.out.Write(text)
}

func (h *heldOutput) release(out io.Writer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.out = out
	_, _ = h.held.WriteTo(out) // a report that cannot be printed does not stop the work
}
