package page

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	cleanupAwaitedFor = 10 * time.Second // then the viewer sees that it goes on
	cleanupAskedEvery = 250 * time.Millisecond

	// deliveriesEndWithinMs is the default deadline of a batch, after which Redis refuses its writes.
	deliveriesEndWithinMs = 5_000
)

// removal says what removing a cache will do.
func removal(r *reader) data {
	r.still = true
	name := r.query.Get("name")
	spec := specOfScreen(r)
	if spec == nil {
		return nil
	}
	status := ask[api.Cache](r, cachePath(name), nil)
	if status == nil {
		return nil
	}
	return data{"Spec": spec, "Table": tableName(spec), "File": fileOf(r, name), "HasTriggers": status.Way == api.WayTrigger, "OwnsKeys": ownsKeys(spec)}
}

func ownsKeys(spec *api.MappingSpec) bool { return spec.OwnsPrefix && spec.Mode == "write_through" }

// removeCache does what quiesce cache rm does, for a cache without triggers.
func (p *Page) removeCache(w http.ResponseWriter, r *http.Request) {
	call := p.door.caller(r)
	if call == nil {
		write(w, p.signInView(""))
		return
	}
	name := r.PostFormValue("name")
	cleanup := r.PostFormValue("cleanup")
	rd := &reader{ctx: r.Context(), call: call, query: r.PostForm}
	found := removal(rd)
	if found == nil || found["HasTriggers"] == true {
		redirect(w, link("remove", "name", name))
		return
	}
	var err error
	if r.PostForm.Has("keys") && found["OwnsKeys"] == true {
		cleanup, err = rd.beginCleanup(name, found["Spec"].(*api.MappingSpec))
	}
	done := cleanup == ""
	if err == nil && !done {
		done, err = rd.awaitCleanup(cleanup)
	}
	if err == nil && done {
		err = rd.send(http.MethodPost, "/v1/mappings/"+segment(name)+"/discard", nil, nil)
	}
	switch {
	case err != nil:
		write(w, notDone(err, link("cache", "name", name)))
	case done:
		redirect(w, link("caches", "removed", name))
	default:
		redirect(w, link("remove", "name", name, "cleanup", cleanup))
	}
}

// beginCleanup pauses a cache, and has its keys removed. It returns the id of the cleanup.
func (r *reader) beginCleanup(name string, spec *api.MappingSpec) (string, error) {
	const reason = "the cache is being removed"
	if err := r.send(http.MethodPost, "/v1/outbox/pause", api.PauseOutbox{OutboxScope: api.OutboxScope{Mapping: name}, Reason: reason}, nil); err != nil {
		return "", err
	}
	stored, _ := json.Marshal(spec) // it was read from JSON
	request := api.NewCleanup{Target: spec.Target, Patterns: mapping.SpecOf(stored).KeyPatterns(), Mapping: name, DelayMs: deliveriesEndWithinMs, Reason: reason}
	var made api.CleanupID
	err := r.send(http.MethodPost, "/v1/cleanups", request, &made)
	return fmt.Sprint(made.ID), err
}

// awaitCleanup reports whether a cleanup has ended within a few seconds.
func (r *reader) awaitCleanup(id string) (done bool, err error) {
	for began := time.Now(); time.Since(began) < cleanupAwaitedFor; {
		var now api.Cleanup
		if err := r.send(http.MethodGet, "/v1/cleanups/"+segment(id), nil, &now); err != nil {
			return false, err
		}
		if now.State == api.CleanupDone {
			return true, nil
		}
		if now.State != api.CleanupWaiting && now.State != api.CleanupRunning {
			detail := joinPresent(": ", "the cache stays paused, because their cleanup is "+now.State, now.Why)
			return false, &api.Problem{Status: http.StatusConflict, Title: "The keys were not removed", Detail: detail}
		}
		select {
		case <-time.After(cleanupAskedEvery):
		case <-r.ctx.Done():
			return false, r.ctx.Err()
		}
	}
	return false, nil
}
