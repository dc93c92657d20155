package page

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/access"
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
	"remove":         {"caches", "Remove the cache", "name", removalPlan},
	"dead-letters":   {"caches", "Failed rows of", "name", deadLetters},
	"tables":         {"caches", "Add a cache", "", tables},
	"plan":           {"caches", "A cache of the table", "table", plan},
	"adopt":          {"caches", "Adopt a cache of the table", "table", survey},
	"survey":         {"caches", "Adopt the caches of", "source", surveyAll},
	"servers":        {"caches", "MySQL and Redis", "", servers},
	"row":            {"caches", "A row of", "name", row},
	"reconciliation": {"caches", "Reconciliation", "id", reconciliation},
	"differences":    {"caches", "Differences of reconciliation", "id", differences},
	"orphans":        {"caches", "Keys without a row in reconciliation", "id", orphans},
	"activity":       {"activity", "Activity", "", activity},
	"confirm":        {"", "Confirm", "", confirm},
}

// list reads the page of a collection that the screen's query selects.
func list[T any](r *reader, path string, query ...string) *T {
	return read[T](r, path, append(query, "limit", rowsMax, "prefix", r.query.Get("prefix"), "cursor", r.query.Get("cursor"))...)
}

func overview(r *reader) data {
	found := attention(r, attentionMax)
	for _, c := range found.concerns {
		for w := c.Why; len(w.Children) > 0; w = &w.Children[0] {
			w.Children = w.Children[:1] // its own screen has the other causes
		}
	}
	out := data{"Concerns": found.concerns, "More": found.more, "Caches": found.caches, "Services": found.services}
	for _, tile := range []string{"Caches", "Services"} {
		if out[tile] == noneDeclared && !r.permissions.cover(access.Read, access.All) {
			out[tile] = "none visible"
		}
	}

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

const noneDeclared = "none declared"

func share(part, all int, cut bool) string {
	switch {
	case all == 0:
		return noneDeclared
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
	return data{"Service": found, "Why": r.why("service", name), "Instances": instances, "Rollout": unfinishedRollout(r, name)}
}

// unfinishedRollout returns the id of the rollout that works on a service, or 0.
func unfinishedRollout(r *reader, service string) uint64 {
	found := read[api.Rollouts](r, "/v1/rollouts", "service_prefix", service, "state", api.RolloutRunning, "state", api.RolloutPaused, "limit", examinedMax)
	if found == nil {
		return 0
	}

	for _, x := range found.Rollouts {
		if slices.Contains(x.Services, service) {
			return x.ID
		}
	}
	return 0
}

func instance(r *reader) data {
	found := read[api.Instance](r, "/v1/instances/"+segment(r.query.Get("id")))
	if found == nil {
		return nil
	}
	return data{"Instance": found, "Why": r.why("instance", found.ID)}
}

func rollouts(r *reader) data {
	query := []string{"limit", rowsMax, "service_prefix", r.query.Get("prefix"), "cursor", r.query.Get("cursor")}
	return data{"Rollouts": read[api.Rollouts](r, "/v1/rollouts", query...)}
}

// stateAfterRollout returns the state to show for an instance of a rollout that has ended early, and so waits for no instance.
func stateAfterRollout(t api.RolloutTarget) string {
	switch t.State {
	case api.TargetPending:
		return "not_reached"
	case api.TargetQueued, api.TargetDraining:
		return "asked_to_stop"
	case api.TargetWaiting:
		if t.Successor != "" {
			return "replaced"
		}
		return "stopped"
	}
	return t.State
}

func rollout(r *reader) data {
	const targetsMax = 100
	found := read[api.Rollout](r, "/v1/rollouts/"+segment(r.query.Get("id")))
	if found == nil {
		return nil
	}
	cut := false
	for i, step := range found.Steps {
		step.Targets = slices.DeleteFunc(step.Targets, func(t api.RolloutTarget) bool { return !strings.HasPrefix(t.Name, r.query.Get("prefix")) })
		for j, t := range step.Targets {
			if found.State == api.RolloutCancelled || found.State == api.RolloutFailed {
				step.Targets[j].State = stateAfterRollout(t)
			}
		}
		found.Steps[i].Targets = step.Targets
		if len(step.Targets) > targetsMax {
			open := slices.DeleteFunc(step.Targets, func(t api.RolloutTarget) bool { return t.State == api.TargetDone })
			found.Steps[i].Targets, cut = open[:min(len(open), targetsMax)], true
		}
	}

	errors := map[string]string{}
	for _, step := range found.Steps {
		errors[step.Service] = explain.StepErrors(*found, step)
	}
	return data{"Rollout": found, "Cut": cut, "Errors": errors, "Why": r.why("rollout", found.ID)}
}

func caches(r *reader) data {
	out := data{"Reconciliations": read[api.Reconciliations](r, "/v1/reconciliations", "limit", recentMax)}
	if found := ask[api.Caches](r, "/v1/caches", nil); found != nil {
		if r.query.Get("done") == "remove" {
			out["Removal"] = removalResult(r.query.Get("name"), found)
		}
		all := slices.DeleteFunc(worstFirst(found.Caches), func(c api.Cache) bool { return !strings.HasPrefix(c.Name, r.query.Get("prefix")) })
		found.Caches = all[:min(len(all), cachesMax)]
		out["Caches"], out["More"] = found, len(all)-len(found.Caches)
		out["ReadOnly"] = found.ReadOnly
	}
	return out
}

// row reads MySQL and is audited, so it follows changes only while a delivery is under way.
func row(r *reader) data {
	name, pk := r.query.Get("name"), primaryKey(r.query["pk"])
	spec := specOfScreen(r)
	out := data{"Fields": keyFields(r, spec)}
	check := ask[api.KeyCheck](r, "/v1/keys/check", api.CheckKey{Mapping: name, PK: pk})
	r.still = check == nil || check.Pending == nil || check.Pending.Blocked != ""
	if check != nil {
		list, _ := json.Marshal(pk) // its parts are JSON
		out["Check"], out["Differs"] = check, slices.ContainsFunc(check.Keys, api.CachedKey.Differs)
		hasOtherType := slices.ContainsFunc(check.Keys, func(key api.CachedKey) bool { return key.Verdict == api.VerdictWrongType })
		out["IsOccupied"] = hasOtherType && spec != nil && spec.OnWrongType != "replace"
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
