package sdk_test

import (
	"testing"

	"github.com/quiescehq/quiesce/client"
)

func TestRelease_IsReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app, id, code := serve(t, cluster, client.Release("v1"))
		if got := cluster.Status(id).Release; got != "v1" {
			t.Errorf("got the release %q, want v1", got)
		}
		app.Shutdown(t.Context())
		exitCode(t, code)
	})
}
