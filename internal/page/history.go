package page

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	sampleEvery = 10 * time.Second
	samplesMax  = int(time.Hour / sampleEvery)
	chartWidth  = 360 // of the viewBox in the template
	chartHeight = 80
)

// Reading has a node's counters at one moment.
type Reading struct {
	Revision      uint64
	LagMs         uint64 // age of the oldest pending event, or of the oldest unread change in a binary log
	Commits       uint64 // while this node has led
	CommitSeconds float64
}

// History keeps the last hour of a node in memory. The zero value is empty.
type History struct {
	mu      sync.Mutex
	samples []sample // oldest first
	last    Reading
	lastAt  time.Time
}

type sample struct {
	At       time.Time `json:"at"`
	Writes   float64   `json:"writes"`    // per second
	CommitMs float64   `json:"commit_ms"` // mean; -1 without commits
	LagMs    float64   `json:"lag_ms"`
}

// Run takes a sample every ten seconds until ctx ends. The first reading comes after that time, so that a node's replay
// of its log does not count as writes.
func (h *History) Run(ctx context.Context, read func() Reading) error {
	ticker := time.NewTicker(sampleEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-ticker.C:
			h.add(now, read())
		}
	}
}

func (h *History) add(now time.Time, r Reading) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.lastAt.IsZero() && r.Revision >= h.last.Revision {
		s := sample{At: now, Writes: float64(r.Revision-h.last.Revision) / now.Sub(h.lastAt).Seconds(), CommitMs: -1, LagMs: float64(r.LagMs)}
		if r.Commits > h.last.Commits {
			s.CommitMs = 1000 * (r.CommitSeconds - h.last.CommitSeconds) / float64(r.Commits-h.last.Commits)
		}
		h.samples = append(h.samples[max(0, len(h.samples)+1-samplesMax):], s)
	}
	h.last, h.lastAt = r, now
}

// hour is the answer to /ui/history.
type hour struct {
	Now     time.Time `json:"now"`
	Samples []sample  `json:"samples"`
}

func (h *History) hour(now time.Time) hour {
	h.mu.Lock()
	defer h.mu.Unlock()
	return hour{now, h.samples} // samples are never changed
}

// chart is a line from left to right.
type chart struct {
	Title, Last, Top, Span, Empty string
	Line                          string // path of SVG
}

func (h hour) charts() []chart {
	const soon = "The first sample comes within 20 s of the node's start."
	return []chart{
		h.chart("Writes", "/s", soon, func(s sample) float64 { return s.Writes }),
		h.chart("Commit time", " ms", "Measured only on the leader, while it writes.", func(s sample) float64 { return s.CommitMs }),
		h.chart("Oldest undelivered change", " s", soon, func(s sample) float64 { return s.LagMs / 1000 }),
	}
}

func chartsOf(history api.CacheHistory) []chart {
	const soon = "The first sample comes within 20 s after the cache was added or the leader has changed."
	h := hour{Now: time.Now()}
	for _, s := range history.Samples {
		point := sample{At: h.Now.Add(-time.Duration(s.AgeMs) * time.Millisecond), Writes: s.ChangesPerSecond, LagMs: -1}
		if s.DelayMs != nil {
			point.LagMs = float64(*s.DelayMs)
		}
		h.Samples = append(h.Samples, point)
	}
	return []chart{
		h.chart("Changes", "/s", soon, func(s sample) float64 { return s.Writes }),
		h.chart("Delay, at most", " s", soon, func(s sample) float64 { return s.LagMs / 1000 }),
	}
}

// chart leaves a gap for negative values. It spans the time that has samples, and at least a minute.
func (h hour) chart(title, unit, empty string, value func(sample) float64) chart {
	c := chart{Title: title, Empty: empty}
	if len(h.Samples) == 0 {
		return c
	}

	end := h.Samples[len(h.Samples)-1].At
	width := max(time.Minute, end.Sub(h.Samples[0].At))
	top := 0.0
	for _, s := range h.Samples {
		top = max(top, value(s))
	}

	var line strings.Builder
	drawing := false
	for _, s := range h.Samples {
		v := value(s)
		if v < 0 {
			drawing = false
			continue
		}
		x, y := chartWidth*(1-end.Sub(s.At).Seconds()/width.Seconds()), (chartHeight-4)*(1-v/max(top, 1e-9))+2
		if drawing {
			fmt.Fprintf(&line, "L%.0f %.0f", x, y)
		} else {
			fmt.Fprintf(&line, "M%.0f %.0fh0", x, y) // a dot, if nothing follows
		}
		drawing, c.Last = true, figure(v)+unit
	}

	c.Line, c.Top, c.Span = line.String(), figure(top)+unit, fmt.Sprintf("%.0f min", width.Minutes())
	return c
}

func figure(v float64) string {
	if v >= 100 {
		return count(uint64(v))
	}
	return strconv.FormatFloat(math.Round(v*10)/10, 'f', -1, 64)
}
