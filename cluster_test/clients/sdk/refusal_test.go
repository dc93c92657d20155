package sdk_test

import (
	"errors"
	"io"
	"log/slog"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

const registrations = "/v1/instances"

// ownMistakes has the refusals that only a change of the application or of its settings can end.
var ownMistakes = []api.Code{api.CodeMalformed, api.CodeInvalid, api.CodeBodyTooLarge, api.CodeHeadersTooLarge,
	api.CodeTokenNeeded, api.CodeTokenInvalid, api.CodeForbidden, api.CodeHostUnknown}

func TestJoin_StartsWhileTheClusterCannotTakeTheInstance(t *testing.T) {
	pool.Parallel(t)
	codes := []api.Code{api.CodeOlderVersion, api.CodeSessionExists, api.CodeRestoreRunning, api.CodeKeyReused}
	for _, code := range slices.Sorted(maps.Keys(api.Meanings)) {
		if api.Meanings[code].Status == http.StatusTooManyRequests || api.Meanings[code].Status >= http.StatusInternalServerError {
			codes = append(codes, code)
		}
	}
	for _, code := range codes {
		t.Run(string(code), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster, log := start(t), &heard{}
				cluster.FailNext(math.MaxInt32, code, registrations)
				final := api.Meanings[code].Status <= http.StatusInternalServerError // others are retried until the time is over
				_, err := client.Join("orders", over(cluster.HTTPClient().Transport), client.Required(), client.Signals(nil))
				if err == nil || final && !errors.Is(err, &client.Error{Code: code}) {
					t.Errorf("with Required, Join returns %v", err)
				}
				app := join(t, cluster, client.Logger(slog.New(slog.NewTextHandler(log, nil))))
				app.Ready()
				if !log.has("not registered")() || final && !log.has(string(code))() {
					t.Errorf("the log does not name the refusal: %s", log.text.String())
				}
				if _, err := app.Lock(within(t, time.Second), "a"); !errors.Is(err, client.ErrNotRegistered) {
					t.Errorf("Lock returns %v before the instance is registered", err)
				}
				cluster.ClearFaults()
				harness.Until(t, "the instance is registered and ready", func() bool {
					all := cluster.Instances()
					return len(all) == 1 && all[0].State == api.StateReady
				})
			})
		})
	}
}

func TestJoin_FailsOnTheApplicationsOwnMistake(t *testing.T) {
	pool.Parallel(t)
	for _, code := range ownMistakes {
		t.Run(string(code), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster := start(t)
				cluster.FailNext(1, code, registrations)
				_, err := client.Join("orders", over(cluster.HTTPClient().Transport), client.Signals(nil))
				if !errors.Is(err, &client.Error{Code: code}) {
					t.Errorf("Join returns %v", err)
				}
			})
		})
	}
}

// proxyPage is the transport to a proxy that answers every request itself, with this status.
type proxyPage int

func (status proxyPage) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: int(status), Body: io.NopCloser(strings.NewReader("<h1>No backend</h1>"))}, nil
}

func TestJoin_StartsWhenAProxyAnswersInPlaceOfTheCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, status := range []int{http.StatusForbidden, http.StatusNotFound, http.StatusTooManyRequests, http.StatusInternalServerError} {
			log := &heard{}
			join(t, nil, over(proxyPage(status)), client.Logger(slog.New(slog.NewTextHandler(log, nil))))
			if !log.has("cannot reach Quiesce")() || !log.has("check the address")() {
				t.Errorf("after status %d the log has: %s", status, log.text.String())
			}
		}
	})
}

func TestJoin_InstanceThatHasNoRoomAsksSeldomAndStopsInOrder(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, log := start(t), &heard{}
		cluster.FailNext(math.MaxInt32, api.CodeTokenShare, registrations)
		app := join(t, cluster, client.Logger(slog.New(slog.NewTextHandler(log, nil))))
		time.Sleep(time.Minute)
		if asked := len(cluster.Requests(registrations)); asked < 5 || asked > 20 {
			t.Errorf("it asked %d times in a minute", asked)
		}
		if !log.has("quiesce why cluster")() {
			t.Errorf("the log does not say what to do: %s", log.text.String())
		}
		if code := app.Shutdown(t.Context()); code != 0 {
			t.Errorf("Shutdown returns %d", code)
		}
	})
}
