package main

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/system"
)

const (
	mega        = 1e6
	sampleEvery = 250 * time.Millisecond
)

// memory has samples of the resident megabytes of each node.
type memory [][]float64

// watchMemory samples the nodes' memory for some time.
func watchMemory(ctx context.Context, q *system.Quiesce, during time.Duration) (memory, error) {
	m := make(memory, len(q.Nodes))
	for end := time.Now().Add(during); time.Now().Before(end); {
		for node, pid := range q.PIDs() {
			bytes, err := system.Resident(pid)
			if err != nil {
				return nil, err
			}
			m[node] = append(m[node], float64(bytes)/mega)
		}
		if err := load.Wait(ctx, sampleEvery); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// peaks returns the highest sample of each node.
func (m memory) peaks() (out []float64) {
	for _, samples := range m {
		out = append(out, slices.Max(samples))
	}
	return out
}

// means returns the mean of each node.
func (m memory) means() []float64 {
	out := make([]float64, len(m))
	for node, samples := range m {
		for _, sample := range samples {
			out[node] += sample / float64(len(samples))
		}
	}
	return out
}

// growth returns the highest ratio of a later mean to an earlier one. It compares the largest node with the largest, and
// so on, because a node that becomes the leader takes over the former one's work.
func growth(earlier, later memory) (worst float64) {
	before, after := earlier.means(), later.means()
	slices.Sort(before)
	slices.Sort(after)
	for i := range after {
		worst = max(worst, after[i]/before[i])
	}
	return worst
}
