package page

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/removal"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	cleanupAwaitedFor = 10 * time.Second // then the viewer sees that it goes on
	cleanupAskedEvery = 250 * time.Millisecond
)

// errStillRemoving means that the page has stopped waiting for a removal, which the leader goes on with.
var errStillRemoving = errors.New("the cache is still being removed")

// removalPlan says what removing a cache will do.
func removalPlan(r *reader) data {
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
	all := ask[api.Caches](r, "/v1/caches", nil)
	if all == nil {
		return nil
	}
	return data{"Spec": spec, "Table": tableName(spec), "File": fileOf(r, name), "HasTriggers": status.Way == api.WayTrigger, "OwnsKeys": ownsKeys(spec),
		"FormerKeys": formerKeysOf(all, name)}
}

// formerKeysOf returns what one cache has left in Redis. all may be nil.
func formerKeysOf(all *api.Caches, name string) []api.FormerKeys {
	return slices.DeleteFunc(slices.Clone(cmp.Or(all, &api.Caches{}).FormerKeys), func(keys api.FormerKeys) bool { return keys.Cache != name })
}

const removeFormerKeys = "remove-former-keys"

// hastened returns a cleanup that removes at once the former keys for which the cleanup of a form waits.
func hastened(r *reader, f form) (api.NewCleanup, error) {
	var all api.Caches
	if err := r.send(http.MethodGet, "/v1/caches", nil, &all); err != nil {
		return api.NewCleanup{}, err
	}
	for _, former := range formerKeysOf(&all, f.on) {
		if former.Cleanup == f.number && f.number != 0 {
			return removal.FormerKeys{FormerKeys: former}.Cleanup(), nil
		}
	}
	return api.NewCleanup{}, &api.Problem{Status: http.StatusConflict, Title: "That cleanup no longer waits. Look at the cache again."}
}

func ownsKeys(spec *api.MappingSpec) bool { return spec.OwnsPrefix && spec.Mode == "write_through" }

// removeCache does what quiesce cache rm does, for a cache without triggers.
func (p *Page) removeCache(w http.ResponseWriter, r *http.Request) {
	call := p.door.caller(r)
	if call == nil {
		write(w, p.signInView("", ""))
		return
	}
	name := r.PostFormValue("name")
	rd := &reader{ctx: r.Context(), call: call, query: r.PostForm}
	found := removalPlan(rd)
	if found == nil || found["HasTriggers"] == true {
		redirect(w, link("remove", "name", name))
		return
	}
	stored, _ := json.Marshal(found["Spec"]) // it was read from JSON
	request := removal.Request{Name: name, Spec: mapping.SpecOf(stored), Keys: r.PostForm.Has("keys") && found["OwnsKeys"] == true}

	remover := rd.remover()
	begun, err := remover.Begin(r.Context(), request)
	if err != nil {
		write(w, notRemoved(err, name))
		return
	}

	if _, err := remover.Finish(r.Context(), begun); err != nil && !errors.Is(err, errStillRemoving) {
		write(w, notRemoved(err, name))
		return
	}
	redirect(w, link("caches", "done", "remove", "name", name))
}

// removalResult returns the banner for a cache that the viewer has removed, or "" if that cache exists again.
func removalResult(name string, now *api.Caches) string {
	switch at := slices.IndexFunc(now.Caches, func(c api.Cache) bool { return c.Name == name }); {
	case at >= 0 && now.Caches[at].Reason == api.CacheRemoving:
		return "The leader has begun to remove the cache " + name + ", which leaves this list when its keys are gone. You can close this page."
	case at >= 0:
		return ""
	case slices.ContainsFunc(now.FormerKeys, func(keys api.FormerKeys) bool { return keys.Cache == name }):
		return "The cache " + name + " was removed. Some of its former keys are still in Redis; `quiesce cache status` lists them until they are gone."
	}
	return "The cache " + name + " was removed."
}

// leftAfterRemoval says what a failed removal has left of a cache.
var leftAfterRemoval = map[removal.State]string{
	removal.Unchanged: "Nothing was changed.",
	removal.Removing:  "The leader goes on with the removal.",
	removal.Resumed:   "The cache goes on as before, but may lack some keys.",
}

// notRemoved returns the screen for a removal that has failed.
func notRemoved(err error, name string) view {
	shown := err
	if failed, hasFailed := errors.AsType[*removal.FailedError](err); hasFailed {
		shown = &api.Problem{Status: http.StatusConflict, Title: "The keys were not removed", Detail: failed.Error()}
	}
	v := notDone(shown, link("cache", "name", name))
	if keys, isAboutKeys := errors.AsType[*removal.KeysError](err); isAboutKeys {
		v.Problems = append(v.Problems, leftAfterRemoval[keys.State])
	}
	return v
}

// remover returns a remover that waits only a few seconds.
func (r *reader) remover() removal.Remover {
	deadline := time.Now().Add(cleanupAwaitedFor)
	return removal.Remover{
		Call: func(_ context.Context, method, path string, body, answer any) error {
			return r.send(method, path, body, answer)
		},
		AwaitRemoval: func(_ context.Context, name string) error { return r.awaitRemoval(name, deadline) },
		IsRefusal: func(err error, code api.Code) bool {
			problem, isProblem := errors.AsType[*api.Problem](err)
			return isProblem && problem.Code == code
		},
		IsUnanswered: func(err error) bool { return statusOf(err) >= http.StatusInternalServerError },
		Describe:     words,
		Step:         func(string, string, ...any) {}, // the page shows only the result
	}
}

// awaitRemoval returns when a cache is no longer being removed, or at the deadline.
func (r *reader) awaitRemoval(name string, deadline time.Time) error {
	for time.Now().Before(deadline) {
		var cache api.Cache
		err := r.send(http.MethodGet, cachePath(name), nil, &cache)
		if err != nil || cache.Reason != api.CacheRemoving {
			return err
		}
		select {
		case <-time.After(cleanupAskedEvery):
		case <-r.ctx.Done():
			return r.ctx.Err()
		}
	}
	return errStillRemoving
}
