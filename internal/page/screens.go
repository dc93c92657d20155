package page

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
)

const (
	rowsMax      = "50"  // of a list
	recentMax    = "10"  // rollouts or reconciliations below another list
	examinedMax  = "500" // services, rollouts and reconciliations that the overview looks at
	attentionMax = 10
	cachesMax    = 50

	failureShownForMs = 24 * 60 * 60 * 1000 // how long a failed rollout needs attention
)

// screen is one address of the page. Its template has its name.
type screen struct {
	section, title string
	subject        string // parameter whose value follows the title
	read           func(*reader) data
}

var screens = map[string]screen{
	"overview":       {"overview", "Overview", "", overview},
	"locks":          {"locks", "Locks", "", locks},
	"lock":           {"locks", "Lock", "name", lock},
	"services":       {"services", "Services and rollouts", "", services},
	"service":        {"services", "Service", "name", service},
	"instance":       {"services", "Instance", "", instance},
	"rollouts":       {"services", "Rollouts", "", rollouts},
	"rollout":        {"services", "Rollout", "id", rollout},
	"caches":         {"caches", "Caches", "", caches},
	"cache":          {"caches", "Cache", "name", cache},
	"dead-letters":   {"caches", "Failed rows of", "name", deadLetters},
	"tables":         {"caches", "Add a cache", "", tables},
	"plan":           {"caches", "A cache of the table", "table", plan},
	"adopt":          {"caches", "Adopt a cache of the table", "table", survey},
	"servers":        {"caches", "MySQL and Redis", "", servers},
	"row":            {"caches", "A row of", "name", row},
	"reconciliation": {"caches", "Reconciliation", "id", reconciliation},
	"differences":    {"caches", "Differences of reconciliation", "id", differences},
	"activity":       {"activity", "Activity", "", activity},
	"confirm":        {"", "Confirm", "", confirm},
}

// list reads the page of a collection that the screen's query selects.
func list[T any](r *reader, path string, query ...string) *T {
	return read[T](r, path, append(query, "limit", rowsMax, "prefix", r.query.Get("prefix"), "cursor", r.query.Get("cursor"))...)
}

// concern is something that needs attention.
type concern struct {
	Why  *api.Why
	Link string
	Bad  bool
}

// overview lists what needs attention, the worst first.
func overview(r *reader) data {
	var concerns []concern
	more := 0
	add := func(bad bool, kind, parameter string, subject any) {
		if len(concerns) == attentionMax {
			more++
		} else if why := r.why(kind, subject); why != nil {
			for w := why; len(w.Children) > 0; w = &w.Children[0] {
				w.Children = w.Children[:1] // its own screen has the other causes
			}
			concerns = append(concerns, concern{why, link(kind, parameter, fmt.Sprint(subject)), bad})
		}
	}
	out := data{}
	if found := read[api.Deadlocks](r, "/v1/locks/deadlocks"); found != nil {
		for _, cycle := range found.Cycles {
			add(true, "lock", "name", cycle.Waits[0].Name)
		}
	}
	if !r.stale {
		if found := ask[api.Caches](r, "/v1/caches", nil); found != nil {
			right := 0
			for _, c := range worstFirst(found.Caches) {
				if c.State == api.CacheInStep {
					right++
				} else {
					add(c.State == api.CacheDifferent, "cache", "name", c.Name)
				}
			}
			out["Caches"] = share(right, len(found.Caches), false)
		}
	}
	for _, id := range failedRollouts(r) {
		add(true, "rollout", "id", id)
	}
	rolling := map[string]bool{}
	if found := read[api.Rollouts](r, "/v1/rollouts", "state", api.RolloutRunning, "state", api.RolloutPaused, "limit", examinedMax); found != nil {
		for _, x := range found.Rollouts {
			add(false, "rollout", "id", x.ID)
			for _, name := range x.Services {
				rolling[name] = true
			}
		}
	}
	if found := read[api.Services](r, "/v1/services", "limit", examinedMax); found != nil {
		whole := 0
		for _, s := range found.Services {
			if s.Unavailable == 0 {
				whole++
			} else if !rolling[s.Name] {
				add(s.Available == 0, "service", "name", s.Name)
			}
		}
		out["Services"] = share(whole, len(found.Services), found.Cursor != "")
	}
	if found := read[api.Reconciliations](r, "/v1/reconciliations", "state", api.ReconciliationAwaitingApproval, "state", api.ReconciliationPaused, "limit", examinedMax); found != nil {
		for _, x := range found.Reconciliations {
			add(false, "reconciliation", "id", x.ID)
		}
	}
	slices.SortStableFunc(concerns, func(a, b concern) int { return rank(b.Bad) - rank(a.Bad) })
	out["Concerns"], out["More"] = concerns, more
	var h hour
	if err := r.send(http.MethodGet, historyPath, nil, &h); err == nil {
		out["Charts"] = h.charts()
	} else if statusOf(err) == http.StatusForbidden {
		out["NoCharts"] = "The charts cover the whole cluster, so they need the right read:*."
	} else {
		out["NoCharts"] = words(err)
	}
	return out
}

// failedRollouts returns those that failed within the last day and that are still the latest of one of their services.
func failedRollouts(r *reader) (ids []uint64) {
	found := read[api.Rollouts](r, "/v1/rollouts", "limit", examinedMax)
	if found == nil {
		return nil
	}
	superseded := map[string]bool{} // by service
	asked := 0
	for _, x := range found.Rollouts { // the newest is first
		if x.State == api.RolloutDraft {
			continue
		}
		latest := slices.ContainsFunc(x.Services, func(name string) bool { return !superseded[name] })
		for _, name := range x.Services {
			superseded[name] = true
		}
		if x.State != api.RolloutFailed || !latest || asked == attentionMax {
			continue
		}
		asked++
		if why := r.why("rollout", x.ID); why != nil && why.SinceMs < failureShownForMs {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

func rank(b bool) int {
	if b {
		return 1
	}
	return 0
}

func share(part, all int, cut bool) string {
	switch {
	case all == 0:
		return "0 of 0"
	case cut:
		return fmt.Sprintf("%d of the first %d", part, all)
	}
	return fmt.Sprintf("%d of %d", part, all)
}

func worstFirst(caches []api.Cache) []api.Cache {
	order := []string{api.CacheDifferent, api.CacheUnknown, api.CacheBehind, api.CacheRepairing, api.CacheInStep}
	slices.SortStableFunc(caches, func(a, b api.Cache) int { return slices.Index(order, a.State) - slices.Index(order, b.State) })
	return caches
}

func locks(r *reader) data { return data{"Locks": list[api.Locks](r, "/v1/locks")} }

func lock(r *reader) data {
	name := r.query.Get("name")
	out := data{"Why": r.why("lock", name)}
	if found := read[api.Locks](r, "/v1/locks", "name", name, "limit", "1"); name != "" && found != nil && len(found.Locks) == 1 {
		out["Lock"] = found.Locks[0]
	}
	return out
}

func services(r *reader) data {
	return data{"Services": list[api.Services](r, "/v1/services"), "Rollouts": read[api.Rollouts](r, "/v1/rollouts", "limit", recentMax)}
}

func service(r *reader) data {
	name := r.query.Get("name")
	found := read[api.Service](r, "/v1/services/"+segment(name))
	if found == nil {
		return nil
	}
	query := []string{"service", name}
	for _, state := range []string{api.StateRegistered, api.StateReady, api.StatePaused, api.StateQueued, api.StateDraining, api.StateDrained} {
		query = append(query, "state", state)
	}
	instances := list[api.Instances](r, "/v1/instances", query...)
	if instances != nil {
		slices.SortStableFunc(instances.Instances, func(a, b api.Instance) int { return strings.Compare(a.Name, b.Name) })
	}
	return data{"Service": found, "Why": r.why("service", name), "Instances": instances}
}

func instance(r *reader) data {
	found := read[api.Instance](r, "/v1/instances/"+segment(r.query.Get("id")))
	if found == nil {
		return nil
	}
	return data{"Instance": found, "Why": r.why("instance", found.ID)}
}

func rollouts(r *reader) data { return data{"Rollouts": list[api.Rollouts](r, "/v1/rollouts")} }

func rollout(r *reader) data {
	const targetsMax = 100
	found := read[api.Rollout](r, "/v1/rollouts/"+segment(r.query.Get("id")))
	if found == nil {
		return nil
	}
	cut := false
	for i, step := range found.Steps {
		if len(step.Targets) > targetsMax {
			open := slices.DeleteFunc(step.Targets, func(t api.RolloutTarget) bool { return t.State == api.TargetDone })
			found.Steps[i].Targets, cut = open[:min(len(open), targetsMax)], true
		}
	}
	return data{"Rollout": found, "Cut": cut, "Why": r.why("rollout", found.ID)}
}

func caches(r *reader) data {
	out := data{"Reconciliations": read[api.Reconciliations](r, "/v1/reconciliations", "limit", recentMax)}
	if found := ask[api.Caches](r, "/v1/caches", nil); found != nil {
		all := slices.DeleteFunc(worstFirst(found.Caches), func(c api.Cache) bool { return !strings.HasPrefix(c.Name, r.query.Get("prefix")) })
		found.Caches = all[:min(len(all), cachesMax)]
		out["Caches"], out["More"] = found, len(all)-len(found.Caches)
	}
	return out
}

// row reads MySQL and is audited, so it follows changes only while a delivery is under way.
func row(r *reader) data {
	name, pk := r.query.Get("name"), primaryKey(r.query["pk"])
	out := data{"Fields": keyFields(r, specOfScreen(r))}
	check := ask[api.KeyCheck](r, "/v1/keys/check", api.CheckKey{Mapping: name, PK: pk})
	r.still = check == nil || check.Pending == nil || check.Pending.Blocked != ""
	if check != nil {
		list, _ := json.Marshal(pk) // its parts are JSON
		out["Check"], out["Differs"] = check, slices.ContainsFunc(check.Keys, api.CachedKey.Differs)
		out["Timeline"] = ask[api.KeyTimeline](r, link("/v1/keys/timeline", "mapping", name, "pk", string(list)), nil)
	}
	return out
}

func primaryKey(values []string) (pk []json.RawMessage) {
	for _, value := range values {
		part, _ := json.Marshal(value) // a string always encodes
		pk = append(pk, part)
	}
	return pk
}

func reconciliation(r *reader) data {
	found := read[api.Reconciliation](r, "/v1/reconciliations/"+segment(r.query.Get("id")))
	if found == nil {
		return nil
	}
	return data{"Reconciliation": found, "Why": r.why("reconciliation", found.ID)}
}

// differences is audited, so it does not follow changes.
func differences(r *reader) data {
	r.still = true
	path := "/v1/reconciliations/" + segment(r.query.Get("id"))
	found := read[api.Reconciliation](r, path)
	if found == nil {
		return nil
	}
	return data{"Mapping": found.Mapping, "Total": explain.Differences(*found), "Differences": read[api.Differences](r, path+"/differences")}
}
