package sdk_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestUndo_IsRefusedFromThePhaseThatTheInstanceHasChosen(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, code := readyApp(t, client.NoUndoFrom(client.PhaseReject))
		began, release, err := holds(app, client.PhaseReject)
		must(t, err)
		must(t, cluster.Drain(id))
		<-began
		var p *api.Problem
		if err := cluster.Undo(id); !errors.As(err, &p) || p.Code != api.CodeNotUndoable {
			t.Errorf("undo: %v", err)
		}
		close(release)
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
	})
}

// lateNoUndo tells the cluster a later point of no return than the instance has, so that the cluster accepts an undo that comes too late.
type lateNoUndo struct{ http.RoundTripper }

func (o lateNoUndo) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		return o.RoundTripper.RoundTrip(r)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(`"no_undo_from":"reject"`), []byte(`"no_undo_from": "locks"`))))
	return o.RoundTripper.RoundTrip(r)
}

func TestUndo_ThatComesTooLateIsFollowedByTheDrainAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app, id, code := serve(t, cluster, client.NoUndoFrom(client.PhaseReject), over(lateNoUndo{cluster.HTTPClient().Transport}))
		began, release, err := holds(app, client.PhaseReject)
		must(t, err)
		must(t, cluster.Drain(id))
		<-began
		must(t, cluster.Undo(id))
		harness.Until(t, "draining again", func() bool { return cluster.Status(id).State == api.StateDraining })
		close(release)
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
	})
}
