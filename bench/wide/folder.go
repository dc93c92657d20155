package main

import (
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// restart compares the start of a node that has delivered many events with that of an idle one.
func (b *bench) restart(t harness.T) error {
	const snapshotWithin = 62 * time.Second // raft checks every 30 to 60 s whether one is due
	events := 10 * usualRows * b.times
	w := b.newCacheWorld(t, stores.Start(t), 1, 1)
	idle := w.startCPU()

	w.enqueue(events)
	w.awaitOutbox(0)
	snapshots := func() int { return len(w.files("snapshots/*[0-9]")) } // an unfinished one ends in .tmp
	before := snapshots()
	for began := time.Now(); snapshots() == before && time.Since(began) < snapshotWithin; {
		w.check(load.Wait(t.Context(), time.Second))
	}

	busy := w.startCPU()
	b.Figures["restart_after_events_ratio"] = float64(busy) / float64(idle)
	b.Text("CPU ms of a restart, idle and after %d events\t%.0f\t%.0f\t%.1f", events, ms(idle), ms(busy), float64(busy)/float64(idle))
	return nil
}

// startCPU kills and starts the node three times, and returns the median of its CPU times until it answers a read.
func (w *world) startCPU() time.Duration {
	var all []time.Duration
	for range 3 {
		w.q.Nodes[0].Kill()
		w.q.Nodes[0].Start()
		w.q.AwaitReady()
		w.get("/v1/outbox/stats", nil)
		all = append(all, w.nodeCPU())
	}
	return median(all)
}

// disk measures how the log of a node grows if it has to delete entries that it wrote as the leader.
func (b *bench) disk(t harness.T) error {
	const rounds = 3
	q := system.StartQuiesce(t, harness.Options{Binary: b.node, Links: true})
	w, first := &world{t: t, q: q}, q.Nodes[0]
	write := harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: api.OpenSession{TTLMs: api.SessionTTLMaxMs}}
	q.AwaitWhole()
	before := w.logBytes()

	for range rounds {
		q.Must(harness.Request{Method: http.MethodPost, Path: "/v1/cluster/nodes/" + first.ID + "/lead"}, nil)
		q.Await("a write at the first node", func() error { return w.send(write.Method, write.Path, write.Body, nil) })
		segments := len(w.files("wal/*.wal"))
		for _, other := range q.Others(first) {
			q.Links.Stall(first.ID, other.ID)
			q.Links.Stall(other.ID, first.ID)
		}
		_, _ = q.Send(t.Context(), first, write) // it cannot be committed

		answer, err := q.Caller(q.Others(first)...).Do(t.Context(), write)
		w.check(err)
		w.check(answer.Into(nil))
		q.Links.HealAll()
		w.await("the deposed leader to delete its entry", func() bool { return len(w.files("wal/*.wal")) > segments })
		q.AwaitWhole()
	}

	growth := float64(w.logBytes()-before) / (1 << 20)
	b.Figures["deposed_growth_mib"] = growth
	b.Text("growth of the log of a leader that was deposed %d times\t%.2f MiB", rounds, growth)
	return nil
}

// files returns the paths that match a pattern below the first node's Raft directory.
func (w *world) files(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(w.q.Nodes[0].Dir, "raft", pattern))
	w.check(err)
	return paths
}

func (w *world) logBytes() (sum int64) {
	for _, path := range w.files("wal/*.wal") {
		info, err := os.Stat(path)
		w.check(err)
		sum += info.Size()
	}
	return sum
}
