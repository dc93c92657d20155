package sdk_test

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/quiescehq/quiesce/client"
)

// nodeWithoutReleases makes the cluster refuse release as an unknown field.
type nodeWithoutReleases struct{ http.RoundTripper }

func (n nodeWithoutReleases) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		return n.RoundTripper.RoundTrip(r)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}

	r = r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(`"release":`), []byte(`"xxxxxxx":`))))
	return n.RoundTripper.RoundTrip(r)
}

func TestRelease_IsReportedUnlessTheNodesAreTooOldForIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, want := range []string{"v1", ""} {
			cluster := start(t)
			way := cluster.HTTPClient().Transport
			if want == "" {
				way = nodeWithoutReleases{way}
			}

			app, id, code := serve(t, cluster, client.Release("v1"), over(way))
			if got := cluster.Status(id).Release; got != want {
				t.Errorf("got the release %q, want %q", got, want)
			}
			app.Shutdown(t.Context())
			exitCode(t, code)
		}
	})
}
