package client

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// overloadedOnce is a cluster that refuses the first request. It records where and when each arrives.
type overloadedOnce struct {
	begun time.Time
	asked []string
}

func (o *overloadedOnce) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := http.StatusOK, "{}"
	if len(o.asked) == 0 {
		status, body = http.StatusServiceUnavailable, `{"code":"overloaded","retry_after_ms":4200}`
	}
	o.asked = append(o.asked, r.URL.Host+" "+time.Since(o.begun).String())
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func TestCall_ComesBackToAnOverloadedLeaderWhenItWasToldTo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := &overloadedOnce{begun: time.Now()}
		c, err := New(Config{Addrs: []string{"127.0.0.1:1", "127.0.0.1:2"}, HTTPClient: &http.Client{Transport: cluster}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		err = c.Call(t.Context(), http.MethodPost, "/v1/instances", nil, nil)
		if want := []string{"127.0.0.1:1 0s", "127.0.0.1:1 4.2s"}; err != nil || !slices.Equal(cluster.asked, want) {
			t.Errorf("%v after %q, want %q", err, cluster.asked, want)
		}
	})
}
