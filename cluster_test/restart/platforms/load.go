package platforms

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// workSeconds has the time that the requests of each client take. The slow one is under way at every stop.
var workSeconds = []float64{0.05, 0.05, 0.05, 0.05, 2}

var browser = &http.Client{Timeout: harness.ReadyWithin, Transport: &http.Transport{DisableKeepAlives: true}}

// order sends a request that takes some time, and returns the release that has answered it.
func order(addr string, seconds float64) (release string, err error) {
	answer, err := browser.Post(fmt.Sprintf("http://%s/orders?%g", addr, seconds), "text/plain", nil)
	if err != nil {
		return "", err
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s answered %s", addr, answer.Status)
	}
	return string(text), err
}

// load sends requests until stop. Read its numbers after that.
type load struct {
	done   chan struct{}
	joined sync.WaitGroup

	mu           sync.Mutex
	sent, failed int
	first        error
}

func startLoad(addr string) *load {
	l := &load{done: make(chan struct{})}
	for _, seconds := range workSeconds {
		l.joined.Go(func() {
			for {
				_, err := order(addr, seconds)
				l.count(err)
				select {
				case <-l.done:
					return
				case <-time.After(10 * time.Millisecond):
				}
			}
		})
	}
	return l
}

func (l *load) count(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sent++; err != nil {
		l.failed++
		l.first = cmp.Or(l.first, err)
	}
}

func (l *load) stop() {
	close(l.done)
	l.joined.Wait()
}
