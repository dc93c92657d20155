package page

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
)

// Attention is what the overview lists under "Needs attention".
type Attention struct {
	api.Why
	FailsCheck bool // a monitor should raise an alarm
}

// NeedsAttention returns that list for the command line.
func NeedsAttention(ctx context.Context, call Call) (Attention, error) {
	const listedMax = 50
	var cluster api.Cluster
	if err := call(ctx, http.MethodGet, "/v1/cluster", nil, &cluster); err != nil {
		leaderless := call(ctx, http.MethodGet, link("/v1/cluster", "consistency", api.Stale), nil, &cluster) == nil && cluster.Leader == ""
		if !leaderless {
			return Attention{}, err
		}
	}

	about := explain.Cluster(cluster)
	if cluster.Leader == "" {
		return Attention{Why: about, FailsCheck: true}, nil
	}

	r := &reader{ctx: ctx, call: call}
	found := attention(r, listedMax)
	if len(r.problems) > 0 {
		return Attention{}, errors.New(strings.Join(r.problems, "; "))
	}

	all := slices.Concat(about.Children, explain.BackupFaults(cluster.Nodes))
	for _, c := range found.concerns {
		all = append(all, *c.Why)
	}
	if found.more > 0 {
		all = append(all, api.Why{Text: fmt.Sprintf("And %d more.", found.more)})
	}

	summary := fmt.Sprintf("%s Caches in step: %s. Services with all their instances: %s.", about.Text, found.caches, found.services)
	if len(all) == 0 {
		summary = "Nothing needs attention. " + summary
	}

	// Any stranger can send an unknown token, and a harmless report can blind the watch. So these are listed, but raise no alarm.
	alarms := len(all) - found.warnings - len(cluster.Unwatched)
	if slices.ContainsFunc(cluster.OutdatedTokens, func(t api.OutdatedToken) bool { return t.Unknown }) {
		alarms--
	}
	return Attention{Text: summary, Children: all, FailsCheck: alarms > 0}, nil
}

// concerns has what needs attention besides the nodes, the worst first.
type concerns struct {
	r        *reader
	limit    int
	concerns []concern
	more     int      // beyond the limit
	warnings int      // concerns about caches that are still in step
	asking   []string // the caches whose own concern has the question of their reconciliation

	caches, services string // how many of them are well; empty if that is unknown
}

func attention(r *reader, limit int) *concerns {
	found := &concerns{r: r, limit: limit}
	found.addDeadlocks()
	found.addCaches()
	found.addServices()
	found.addReconciliations()
	slices.SortStableFunc(found.concerns, func(a, b concern) int { return rank(b.Bad) - rank(a.Bad) })
	return found
}

// add returns the explanation that it has added, or nil.
func (c *concerns) add(bad bool, kind, parameter string, subject any) *api.Why {
	if len(c.concerns) >= c.limit {
		c.more++
		return nil
	}
	why := c.r.why(kind, subject)
	if why != nil {
		c.concerns = append(c.concerns, concern{why, link(kind, parameter, fmt.Sprint(subject)), bad})
	}
	return why
}

func (c *concerns) addDeadlocks() {
	if found := read[api.Deadlocks](c.r, "/v1/locks/deadlocks"); found != nil {
		for _, cycle := range found.Cycles {
			c.add(true, "lock", "name", cycle.Waits[0].Name)
		}
	}
}

func (c *concerns) addCaches() {
	if c.r.stale {
		return
	}
	found := ask[api.Caches](c.r, "/v1/caches", nil)
	if found == nil {
		return
	}

	// A failing server is one concern, however many caches it holds up.
	for _, why := range explain.Incidents(found.Caches) {
		c.concerns = append(c.concerns, concern{&why, "servers", true})
	}

	right := 0
	var alike [][]api.Cache // those with the same cause
	for _, cache := range worstFirst(found.Caches) {
		at := slices.IndexFunc(alike, func(group []api.Cache) bool { return group[0].State == cache.State && group[0].Why == cache.Why })
		switch {
		case cache.State == api.CacheInStep:
			right++
		case cache.Incident != nil:
		case at < 0:
			alike = append(alike, []api.Cache{cache})
		default:
			alike[at] = append(alike[at], cache)
		}
	}

	for _, group := range alike {
		c.addAlike(group)
	}
	c.addWarnings(found.Caches)
	c.caches = share(right, len(found.Caches), false)
}

func (c *concerns) addWarnings(caches []api.Cache) {
	const namedMax = 3
	for _, cache := range caches {
		isWarned := cache.State == api.CacheInStep && cache.Warning != ""
		if isWarned && c.warnings < namedMax && len(c.concerns) < c.limit && c.add(false, "cache", "name", cache.Name) != nil {
			c.warnings++
		}
	}
}

// addAlike explains only the first of many caches with the same cause, so that they do not hide other concerns.
func (c *concerns) addAlike(group []api.Cache) {
	const separateMax = 3
	bad := group[0].State == api.CacheDifferent
	if len(group) <= separateMax {
		for _, cache := range group {
			why := c.add(bad, "cache", "name", cache.Name)
			nameDeadRow(c.r, cache, why)
			addStep(cache, why)
			if why != nil && cache.Reason == api.CacheAwaitsApproval {
				c.asking = append(c.asking, cache.Name)
			}
		}
		return
	}
	if why := c.add(bad, "cache", "name", group[0].Name); why != nil {
		addStep(group[0], why)
		why.Text += fmt.Sprintf(" The same is true of %d other caches, such as %s and %s.", len(group)-1, group[1].Name, group[2].Name)
	}
}

// addStep adds a next step to the explanation of a cache whose status has neither a command nor advice. why may be nil.
func addStep(cache api.Cache, why *api.Why) {
	if why == nil || why.Next != "" {
		return
	}
	switch cache.Reason {
	case api.CacheTableUnchecked, api.CacheWayBroken, api.CacheSourceSilent, api.CacheTargetSilent, api.CacheChangesUnread:
		why.Next = "Try the leader's settings on its machine: quiesce-node check --config FILE"
	case api.CacheCatchingUp, api.CacheNeedsRepair, api.CacheKeysDiffer, api.CacheChangesMissed, api.CacheRepairPostponed:
		// A barrier may pass during a repair, so cache wait could return at once.
		why.Next = "The leader is working on it. To see how far it is: quiesce cache status " + cache.Name
	}
}

const (
	crashShownForMs = 10 * 60 * 1000
	usualWaitMs     = 15_000 // for an instance to stop, or for its replacement to start
)

// needsOperator reports whether an explanation has advice for a cause that is more than a usual wait.
func needsOperator(why api.Why) bool {
	isUsualWait := why.SinceMs > 0 && why.SinceMs < usualWaitMs
	return (why.Next != "" && !isUsualWait) || slices.ContainsFunc(why.Children, needsOperator)
}

// addServices adds the rollouts that have failed or are stuck, and the services that crash, fail their requests or lack instances for any other reason.
func (c *concerns) addServices() {
	for _, id := range failedRollouts(c.r) {
		c.add(true, "rollout", "id", id)
	}

	rolling := map[string]bool{}
	if found := read[api.Rollouts](c.r, "/v1/rollouts", "state", api.RolloutRunning, "state", api.RolloutPaused, "limit", examinedMax); found != nil {
		for _, x := range found.Rollouts {
			if why := c.r.why("rollout", x.ID); why != nil && needsOperator(*why) {
				c.add(false, "rollout", "id", x.ID)
			}
			for _, name := range x.Services {
				rolling[name] = true
			}
		}
	}

	found := read[api.Services](c.r, "/v1/services", "limit", examinedMax)
	if found == nil {
		return
	}

	whole := 0
	for _, s := range found.Services {
		if s.Unavailable == 0 {
			whole++
		}
		justCrashed := s.Drains.Crashes > 0 && s.Drains.LastCrashAgeMs < crashShownForMs
		hasReported := s.Outage != nil || len(s.Stale) > 0 || len(s.FailingJobs) > 0
		isTroubled := s.CrashLoop || hasReported || (s.Unavailable > 0 && !rolling[s.Name])
		if !isTroubled && !justCrashed {
			continue
		}

		// The explanation of a healthy service begins with its good state, which is not why it is listed.
		if why := c.add(s.Available == 0 || hasReported, "service", "name", s.Name); why != nil && !isTroubled {
			*why = api.Why{Text: "An instance of " + s.Name + " has crashed lately.", Children: why.Children}
		}
	}
	c.services = share(whole, len(found.Services), found.Cursor != "")
}

func (c *concerns) addReconciliations() {
	found := read[api.Reconciliations](c.r, "/v1/reconciliations",
		"state", api.ReconciliationAwaitingApproval, "state", api.ReconciliationPaused, "limit", examinedMax)
	if found != nil {
		for _, x := range found.Reconciliations {
			isShown := x.State == api.ReconciliationAwaitingApproval && slices.Contains(c.asking, x.Mapping)
			if !isShown {
				c.add(false, "reconciliation", "id", x.ID)
			}
		}
	}
}

// concern is something that needs attention.
type concern struct {
	Why  *api.Why
	Link string
	Bad  bool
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
