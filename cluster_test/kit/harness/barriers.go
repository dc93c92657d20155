package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	barriersAskedEvery = 2 * time.Second
	barrierWait        = 10 * time.Second // a cache that is in step needs at most half of it
	explainedAfter     = time.Minute

	// The cause may end between a barrier and the question, so one missing explanation proves nothing.
	unexplainedMax = 3

	exitNeedsAttention = 65
)

var (
	// adviceInWords matches the step of a cause that leaves a person a choice, and therefore has no single command.
	adviceInWords = regexp.MustCompile("run `?quiesce |give Redis more memory")
	// unnamedCaches matches a cause that holds for more caches than it names.
	unnamedCaches = regexp.MustCompile(`other caches, such as| and \d+ more\.`)
)

// WatchBarriers checks a property until t ends: whenever the barriers of a cache have been false for a minute, why --check fails, and
// names a step for that cache.
func (c *Cluster) WatchBarriers(t T) {
	program, env, nodes := Build(t, "", "cmd/quiesce"), append(os.Environ(), c.Env()...), slices.Clone(c.Nodes)
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		watching.Wait()
	})

	watching.Go(func() {
		type streak struct {
			since       time.Time
			unexplained int
		}
		streaks := map[string]*streak{}
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(barriersAskedEvery):
			}

			earlier := streaks
			streaks = map[string]*streak{}
			for _, cache := range c.cachesBehind(ctx, nodes) {
				s := earlier[cache]
				if s == nil {
					s = &streak{since: time.Now()}
				}
				streaks[cache] = s
				if time.Since(s.since) < explainedAfter {
					continue
				}

				err := checkWhy(ctx, program, env, cache)
				if err == nil || ctx.Err() != nil {
					s.unexplained = 0
				} else if s.unexplained++; s.unexplained == unexplainedMax {
					t.Errorf("the barriers of %s have been false for %v, but %v", cache, time.Since(s.since).Round(time.Second), err)
				}
			}
		}
	})
}

// cachesBehind returns the caches for which a barrier is false. It returns none if no node responds.
func (c *Cluster) cachesBehind(ctx context.Context, nodes []*Node) []string {
	barrier := Request{Method: http.MethodPost, Path: "/v1/barrier", Body: api.Barrier{WaitMs: uint64(barrierWait.Milliseconds())}, Parks: barrierWait}
	for _, n := range nodes {
		var result api.BarrierResult
		answer, err := c.Send(ctx, n, barrier)
		if err != nil || answer.Status != http.StatusOK || json.Unmarshal(answer.Body, &result) != nil {
			continue
		}
		if result.Behind != nil {
			return *result.Behind
		}
		break
	}
	return nil
}

// checkWhy returns an error unless why --check fails with a step for a cache.
func checkWhy(ctx context.Context, program string, env []string, cache string) error {
	command := exec.CommandContext(ctx, program, "why", "--check", "-o", "json")
	command.Env = env
	out, err := command.Output()

	var why api.Why
	if command.ProcessState.ExitCode() != exitNeedsAttention || json.Unmarshal(out, &why) != nil {
		return fmt.Errorf("why --check does not report it (%v): %s", err, out)
	}

	for _, concern := range why.Children {
		text, hasCommand := flatten(concern)
		isAboutCache := strings.Contains(text, cache) || unnamedCaches.MatchString(text)
		if isAboutCache && (hasCommand || adviceInWords.MatchString(text)) {
			return nil
		}
	}
	return fmt.Errorf("why --check names no step for it: %s", out)
}

func flatten(why api.Why) (text string, hasCommand bool) {
	text, hasCommand = why.Text, why.Next != ""
	for _, child := range why.Children {
		more, childHasCommand := flatten(child)
		text, hasCommand = text+" "+more, hasCommand || childHasCommand
	}
	return text, hasCommand
}
