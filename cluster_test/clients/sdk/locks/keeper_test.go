package locks_test

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/quiescetest"
)

const keepalivePath = "/v1/sessions/keepalive"

func openMany(t *testing.T, cluster *quiescetest.Cluster, ttls ...time.Duration) (sessions []*client.Session, end func()) {
	t.Helper()
	return openThrough(t, cluster, cluster.HTTPClient(), ttls...)
}

// openThrough opens sessions at the same time, so that they share requests.
func openThrough(t *testing.T, cluster *quiescetest.Cluster, through *http.Client, ttls ...time.Duration) (sessions []*client.Session, end func()) {
	t.Helper()
	c, err := client.New(client.Config{Addrs: []string{quiescetest.Addr}, HTTPClient: through})
	if err != nil {
		t.Fatal(err)
	}
	sessions = make([]*client.Session, len(ttls))
	errs := make([]error, len(ttls))
	var opened sync.WaitGroup
	for i, ttl := range ttls {
		opened.Go(func() { sessions[i], errs[i] = c.OpenSession(t.Context(), "test", ttl) })
	}
	opened.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return sessions, func() {
		cluster.Resume()
		c.Close()
	}
}

func repeated(ttl time.Duration, n int) []time.Duration {
	all := make([]time.Duration, n)
	for i := range all {
		all[i] = ttl
	}
	return all
}

func TestKeeper_SessionsOfOneClientShareKeepalives(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		const many, lasts = 2*api.KeepaliveIDsMax + 1, testTTL
		sessions, end := openMany(t, cluster, repeated(testTTL, many)...)
		defer end()
		alone(t, lasts)
		requests := cluster.Requests(keepalivePath)
		beats := int(lasts/testTTL) * 3 * 5 / 4 // three in each TTL, and up to a quarter more because of jitter
		if len(requests) > 3*beats+6 {
			t.Errorf("%d keepalives for %d sessions in %d beats", len(requests), many, beats)
		}
		renewed := map[string]int{}
		for _, r := range requests {
			var asked api.KeepaliveSessions
			if err := json.Unmarshal(r.Body, &asked); err != nil || len(asked.IDs) > api.KeepaliveIDsMax {
				t.Fatalf("%d sessions in one request: %v", len(asked.IDs), err)
			}
			for _, id := range asked.IDs {
				renewed[id]++
			}
		}
		if len(renewed) != many || slices.Min(slices.Collect(maps.Values(renewed))) < 2 {
			t.Errorf("%d of %d sessions were renewed, or one of them only once", len(renewed), many)
		}
		for i, s := range sessions {
			if s.Err() != nil {
				t.Fatalf("session %d: %v", i, s.Err())
			}
		}
	})
}

func TestKeeper_EverySessionIsRenewedInItsOwnTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		sessions, end := openMany(t, cluster, time.Second, 2*time.Minute, 3*time.Second, time.Minute, time.Second)
		defer end()
		var locks []*client.Lock
		for i, s := range sessions {
			l, err := s.Lock(t.Context(), numbered(5)[i])
			if err != nil {
				t.Fatal(err)
			}
			locks = append(locks, l)
		}
		alone(t, 6*time.Minute)
		for i, l := range locks {
			if l.Err() != nil {
				t.Errorf("the lock of session %d: %v", i, l.Err())
			}
		}
	})
}

func TestKeeper_SessionThatIsGoneDoesNotTakeTheOthersAlong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		sessions, end := openMany(t, cluster, repeated(testTTL, 3)...)
		defer end()
		cluster.ExpireSession(sessions[1].ID())
		<-sessions[1].Done()
		alone(t, time.Minute)
		if !errors.Is(sessions[1].Err(), client.ErrSessionGone) || sessions[0].Err() != nil || sessions[2].Err() != nil {
			t.Errorf("they say %v, %v, %v", sessions[0].Err(), sessions[1].Err(), sessions[2].Err())
		}
	})
}

func TestKeeper_LossIsToldThoughTheKeepaliveHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		sessions, end := openMany(t, cluster, repeated(testTTL, 20)...)
		defer end()
		var locks []*client.Lock
		for i, s := range sessions {
			l, err := s.Lock(t.Context(), numbered(20)[i])
			if err != nil {
				t.Fatal(err)
			}
			locks = append(locks, l)
		}
		cluster.Hang()
		for i, l := range locks {
			<-l.Done()
			if holder, _ := cluster.Holder(numbered(20)[i]); holder != sessions[i].ID() {
				t.Errorf("lock %d was free before its holder was told", i)
			}
		}
	})
}

// moments counts the keepalives that are sent in each 10 ms.
type moments struct {
	next  http.RoundTripper
	began time.Time
	mu    sync.Mutex
	count map[time.Duration]int
}

func (m *moments) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == keepalivePath {
		m.mu.Lock()
		m.count[time.Since(m.began).Truncate(10*time.Millisecond)]++
		m.mu.Unlock()
	}
	return m.next.RoundTrip(r)
}

func TestKeeper_RenewalsOfTwoProcessesDoNotKeepStep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		sent := &moments{next: cluster.HTTPClient().Transport, began: time.Now(), count: map[time.Duration]int{}}
		_, endOne := openThrough(t, cluster, &http.Client{Transport: sent}, testTTL)
		defer endOne()
		_, endTwo := openThrough(t, cluster, &http.Client{Transport: sent}, testTTL)
		defer endTwo()
		alone(t, 10*time.Minute)
		sent.mu.Lock()
		defer sent.mu.Unlock()
		together, total := 0, 0
		for _, n := range sent.count {
			total += n
			if n > 1 {
				together += n
			}
		}
		if total < 300 || together > total/4 {
			t.Errorf("%d of %d keepalives within 10 ms of another", together, total)
		}
	})
}

func TestSession_LeaseCountsFromTheFirstSendingOfItsOpening(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		cluster.CutNext(1, batchPath)                           // the session is opened, but the answer is lost
		cluster.FailNext(20, api.CodeOutcomeUnknown, batchPath) // and the next attempts fail, too
		began := time.Now()
		s, end := openSession(t, cluster)
		defer end()
		if time.Since(began) < time.Second {
			t.Fatalf("it took %v only, so the test shows nothing", time.Since(began))
		}
		if until := time.Since(began) + s.Remaining(); until > testTTL-testTTL/10 {
			t.Errorf("relied on until %v after the first sending", until)
		}
	})
}
