package redisquiesce_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var update = flag.Bool("update", false, "write the results of the present rule for a cold key to "+presentGrid)

// A grid has a line for each cell, with its failed requests and its loads. The grid of a release is never written again.
const (
	presentGrid  = "testdata/coldkey/present.txt"
	releasedGrid = "testdata/coldkey/630e1642.txt"
)

// coldKey is one cell of the grid: some instances that miss the same key of a typed cache, with the default options.
type coldKey struct {
	instances          int
	loadTime, deadline time.Duration
	cores, hanging     int // see simulatedDatabase

	// stream is a number of requests that come one after another, and go to the instances in turn. With 0, each gets one request at once.
	stream int
}

const streamInterval = 25 * time.Millisecond

// notoriousColdKeys has the cells that some rule has made much worse. The quick tier plays only these.
var notoriousColdKeys = []coldKey{
	{instances: 8, loadTime: 3 * time.Second, deadline: 4 * time.Second},
	{instances: 20, loadTime: 500 * time.Millisecond, deadline: 2 * time.Second, cores: 4},
	{instances: 20, loadTime: 1200 * time.Millisecond, deadline: 2 * time.Second, cores: 2},
	{instances: 20, loadTime: 1500 * time.Millisecond, deadline: 2 * time.Second, stream: 120},
	{instances: 20, loadTime: 3 * time.Second, deadline: 2 * time.Second, cores: 4, stream: 417},
	{instances: 6, loadTime: 500 * time.Millisecond, deadline: 2 * time.Second, hanging: 2},
}

func allColdKeys() []coldKey {
	const deadline = 2 * time.Second

	cells := slices.Clone(notoriousColdKeys)
	for _, instances := range []int{2, 6, 20} {
		for _, percent := range []time.Duration{5, 25, 60, 85} {
			for _, cores := range []int{0, 4, 2, 1} {
				for hanging := range 3 {
					cell := coldKey{instances: instances, loadTime: deadline * percent / 100, deadline: deadline, cores: cores, hanging: hanging}
					if !slices.Contains(cells, cell) {
						cells = append(cells, cell)
					}
				}
			}
		}
	}
	return cells
}

func (k coldKey) String() string {
	database := "idle"
	if k.cores > 0 {
		database = fmt.Sprint("cores=", k.cores)
	}
	name := fmt.Sprintf("instances=%d load=%v deadline=%v %s hanging=%d", k.instances, k.loadTime, k.deadline, database, k.hanging)
	if k.stream > 0 {
		name += fmt.Sprint(" stream=", k.stream)
	}
	return name
}

// cost is the result of a cell.
type cost struct{ failed, loads int }

const costFormat = "%d failed, %d loads"

func (c cost) String() string { return fmt.Sprintf(costFormat, c.failed, c.loads) }

// isWorseThan compares the loads only if the same number of requests fails.
func (c cost) isWorseThan(other cost) bool {
	return c.failed > other.failed || (c.failed == other.failed && c.loads > other.loads)
}

// A rule that helps one cell usually harms another. This test names each cell that a change affects, and with -v also those that are worse
// than in the release. Run it with -update to accept a change.
func TestColdKey_CostsWhatItsGridRecords(t *testing.T) {
	t.Parallel()
	server := newTimelessRedis(t)
	recorded, released := readGrid(t, presentGrid), readGrid(t, releasedGrid)

	cells := notoriousColdKeys
	if tier.IsFull() || *update {
		cells = allColdKeys()
	}

	var grid strings.Builder
	for i, cell := range cells {
		var got cost
		synctest.Test(t, func(t *testing.T) { got = cell.play(t, server, fmt.Sprintf("cell%d:{id}", i)) })
		fmt.Fprintf(&grid, "%v: %v\n", cell, got)

		if before, isKnown := released[cell.String()]; isKnown && got.isWorseThan(before) {
			t.Logf("%v is worse than in %s: %v instead of %v", cell, releasedGrid, got, before)
		}
		switch want := recorded[cell.String()]; {
		case *update || got == want:
		case got.isWorseThan(want):
			t.Errorf("%v has become worse: got %v, want %v", cell, got, want)
		default:
			t.Errorf("%v has become better: got %v, want %v", cell, got, want)
		}
	}

	if *update {
		must(t, os.WriteFile(presentGrid, []byte(grid.String()), 0o644))
	}
}

func readGrid(t *testing.T, file string) map[string]cost {
	text, err := os.ReadFile(file)
	must(t, err)

	grid := map[string]cost{}
	for line := range strings.Lines(string(text)) {
		cell, figures, _ := strings.Cut(line, ": ")
		var c cost
		if _, err := fmt.Sscanf(figures, costFormat, &c.failed, &c.loads); err != nil {
			t.Fatalf("cannot read the line %q of %s: %v", line, file, err)
		}
		grid[cell] = c
	}
	return grid
}

// play runs in a bubble. A request has failed if it has not returned the value by its deadline.
func (k coldKey) play(t *testing.T, server *timelessRedis, template string) cost {
	database := &simulatedDatabase{loadTime: k.loadTime * slowMotion, cores: k.cores, hanging: k.hanging}
	requests, interval := k.instances, time.Duration(0)
	if k.stream > 0 {
		requests, interval = k.stream, streamInterval*slowMotion
	}

	began := time.Now()
	var failed atomic.Int64
	var calls sync.WaitGroup
	for instance := range k.instances {
		// The instances are a microsecond apart, so that they reach Redis in a fixed order.
		callTime := func(request int) time.Time {
			return began.Add(time.Duration(request)*interval + time.Duration(instance)*time.Microsecond)
		}
		client := server.connect(callTime(instance).Add(callLead - tick))
		cache, err := redisquiesce.NewCache(client, defaultsInSlowMotion...)
		must(t, err)
		defer client.Close()
		defer cache.Close()
		values, err := redisquiesce.NewTyped(cache, template, time.Hour, database.load, redisquiesce.CheckShare(0))
		must(t, err)

		for request := instance; request < requests; request += k.instances {
			calls.Go(func() {
				time.Sleep(time.Until(callTime(request)))
				ctx, cancel := context.WithTimeout(t.Context(), k.deadline*slowMotion)
				defer cancel()

				_, err := values.Get(ctx, 1)
				if err != nil && !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%v: got the error %v, want a value or a timeout", k, err)
				}
				if err != nil || ctx.Err() != nil {
					failed.Add(1)
				}
			})
		}
	}

	calls.Wait()
	time.Sleep(time.Hour) // until the loads that outlive their callers have ended
	database.mu.Lock()
	defer database.mu.Unlock()
	return cost{failed: int(failed.Load()), loads: database.loads}
}

var defaultsInSlowMotion = []redisquiesce.CacheOption{
	redisquiesce.WaitFor(3 * time.Second * slowMotion),
	redisquiesce.LoadFor(10 * time.Second * slowMotion),
	redisquiesce.LeaseFor(10 * time.Second * slowMotion),
	redisquiesce.AnswerWithin(500 * time.Millisecond * slowMotion),
}
