package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	probeEvery = 20 * time.Millisecond
	partMax    = 10 * time.Minute
)

// parentReport has the figures for a changed parent. Each is the median of some rounds.
type parentReport struct {
	BackfillPerSecond float64 `json:"backfill_per_second"`
	ChildrenPerSecond float64 `json:"children_per_second"`
	ChildrenRatio     float64 `json:"children_ratio_backfill"`

	OtherDelayBackfillMs float64 `json:"other_delay_p99_backfill_ms"`
	OtherDelayParentMs   float64 `json:"other_delay_p99_parent_ms"`

	TenfoldTimeRatio   float64 `json:"tenfold_time_ratio"`
	TenfoldMemoryRatio float64 `json:"tenfold_memory_ratio"`
	LeaderMB           float64 `json:"leader_mb"`

	StaleChildren int `json:"stale_children"`
}

// bulk holds the measurements of one backfill, or of one change of a parent.
type bulk struct{ seconds, otherDelayMs, leaderMB float64 }

// measureParents compares the change of a parent with a backfill of its children, and with a parent that has ten times as many.
func measureParents(t harness.T, r *parentReport, children int) {
	s := openShop(t)
	s.exec(services.MarkerTable, "CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(40))", "INSERT INTO users VALUES (1, 'a'), (2, 'a')",
		"CREATE TABLE probes (id INT PRIMARY KEY, n INT)", "INSERT INTO probes VALUES (1, 0)",
		"CREATE TABLE articles (id INT PRIMARY KEY, user_id INT NOT NULL, title VARCHAR(100), KEY (user_id))")
	s.addArticles(1, 0, children)
	s.startNodes()
	s.putCache("probes", api.CacheRequest{})

	var backfills, small, large []bulk
	for range rounds {
		s.removeArticles(children)
		backfills = append(backfills, s.backfill())
	}
	s.addArticles(2, children, 11*children)
	s.awaitCache("articles")
	s.restartNodes() // so that the leader does not keep the memory of these steps
	for round := range rounds {
		small = append(small, s.rename(r, 1, round, 0, children))
	}
	for round := range rounds {
		large = append(large, s.rename(r, 2, round, children, 11*children))
	}

	backfill, one, ten := medianOf(backfills), medianOf(small), medianOf(large)
	r.BackfillPerSecond = figure.Rounded(float64(children) / backfill.seconds)
	r.ChildrenPerSecond = figure.Rounded(float64(children) / one.seconds)
	r.ChildrenRatio = figure.Rounded(backfill.seconds / one.seconds)
	r.OtherDelayBackfillMs = figure.Rounded(backfill.otherDelayMs)
	r.OtherDelayParentMs = figure.Rounded(one.otherDelayMs)
	r.TenfoldTimeRatio = figure.Rounded(ten.seconds / one.seconds)
	r.TenfoldMemoryRatio = figure.Rounded(ten.leaderMB / one.leaderMB)
	r.LeaderMB = figure.Rounded(one.leaderMB)
}

func (s *shop) addArticles(user, from, to int) {
	s.t.Logf("creating %d articles", to-from)
	for ; from < to; from += 5_000 {
		var rows []string
		for id := from; id < min(from+5_000, to); id++ {
			rows = append(rows, fmt.Sprintf("(%d, %d, 'The title of article number %[1]d')", id, user))
		}
		s.exec("INSERT INTO articles VALUES " + strings.Join(rows, ","))
	}
}

func articleKeys(from, to int) (keys []string) {
	for id := from; id < to; id++ {
		keys = append(keys, fmt.Sprint("articles:", id))
	}
	return keys
}

// removeArticles removes the cache and its keys, if it exists.
func (s *shop) removeArticles(count int) {
	if s.redis.Exists(s.t.Context(), "articles:0").Val() == 0 {
		return
	}
	s.cluster.Must(harness.Request{Method: http.MethodDelete, Path: "/v1/mappings/articles"}, nil)
	for keys := range slices.Chunk(articleKeys(0, count), 1_000) {
		if err := s.redis.Del(s.t.Context(), keys...).Err(); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *shop) putCache(name string, request api.CacheRequest) {
	request.Force = true
	request.NoSchedule = true
	s.cluster.Must(harness.Request{Method: http.MethodPut, Path: "/v1/caches/" + name, Body: request}, nil)
	s.awaitCache(name)
}

func (s *shop) awaitCache(name string) {
	harness.Eventually(s.t, partMax, "the cache "+name, func() error { return s.cluster.WaitCache(name, 30*time.Second) })
}

func (s *shop) restartNodes() {
	s.stop()
	for _, n := range s.cluster.Nodes {
		n.Start()
	}
	s.cluster.AwaitWhole()
	s.awaitCache("articles")
}

// backfill takes the time from the reconciliation, which begins some time after the request.
func (s *shop) backfill() bulk {
	measured := s.measure(func() { s.putCache("articles", api.CacheRequest{Parents: []string{"users:user_id"}}) })
	var cache api.Cache
	s.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches/articles"}, &cache)
	var fill api.Reconciliation
	s.cluster.Must(harness.Request{Method: http.MethodGet, Path: fmt.Sprint("/v1/reconciliations/", cache.Compared.Reconciliation)}, &fill)
	measured.seconds = float64(fill.TookMs) / 1000
	s.t.Logf("backfill: %+v", measured)
	return measured
}

// rename changes a parent, and counts those of its children that do not have the new name when the cache is current.
func (s *shop) rename(r *parentReport, user, round, from, to int) bulk {
	name := fmt.Sprint("name ", round)
	measured := s.measure(func() {
		s.exec(fmt.Sprintf("UPDATE users SET name = '%s' WHERE id = %d", name, user))
		s.awaitCache("articles")
	})
	s.t.Logf("%d children: %+v", to-from, measured)
	for ; from < to; from += 1_000 {
		values, err := s.redis.MGet(s.t.Context(), articleKeys(from, min(from+1_000, to))...).Result()
		if err != nil {
			s.t.Fatal(err)
		}
		for _, value := range values {
			if text, _ := value.(string); !strings.Contains(text, name) {
				r.StaleChildren++
			}
		}
	}
	return measured
}

// measure runs some work while another cache's row is changed again and again.
func (s *shop) measure(work func()) (measured bulk) {
	leader := s.cluster.Leader().PID()
	ctx, cancel := context.WithCancel(s.t.Context())
	var delays []float64
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil || len(delays) == 0 {
			delays = append(delays, s.probe().Seconds()*1000)
			resident, _ := system.Resident(leader) // it stays 0 outside Linux
			measured.leaderMB = max(measured.leaderMB, float64(resident)/1e6)
			<-time.After(probeEvery)
		}
	})
	began := time.Now()
	func() {
		defer running.Wait()
		defer cancel()
		work()
		measured.seconds = time.Since(began).Seconds()
	}()
	slices.Sort(delays)
	measured.otherDelayMs = delays[len(delays)*99/100]
	return measured
}

// probe returns the time from the commit of a change until Redis has it.
func (s *shop) probe() time.Duration {
	n := time.Now().UnixMicro() % 1e9
	if _, err := s.db.ExecContext(s.t.Context(), "UPDATE probes SET n = ?", n); err != nil {
		s.t.Error(err)
		return 0
	}
	committed := time.Now()
	want := fmt.Sprintf(`{"id":1,"n":%d}`, n)
	for s.redis.Get(s.t.Context(), "probes:1").Val() != want && s.t.Context().Err() == nil && time.Since(committed) < partMax {
		<-time.After(time.Millisecond)
	}
	return time.Since(committed)
}

func medianOf(all []bulk) bulk {
	median := func(of func(bulk) float64) float64 {
		var values []float64
		for _, b := range all {
			values = append(values, of(b))
		}
		slices.Sort(values)
		return values[len(values)/2]
	}
	return bulk{
		seconds:      median(func(b bulk) float64 { return b.seconds }),
		otherDelayMs: median(func(b bulk) float64 { return b.otherDelayMs }),
		leaderMB:     median(func(b bulk) float64 { return b.leaderMB }),
	}
}
