package explain

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

var cacheStates = map[string]string{
	api.CacheBehind: "is behind its table", api.CacheRepairing: "is being repaired", api.CacheDifferent: "differs from its table", api.CacheUnknown: "may be wrong",
}

// Cache says whether a cache is right, and what speaks against it. open are its reconciliations that have not ended.
func Cache(c api.Cache, open []api.Reconciliation) api.Why {
	w := api.Why{Text: c.Name + " is in step with its table."}
	if c.State != api.CacheInStep {
		w = api.Why{Text: sentence(fmt.Sprintf("%s %s: %s", c.Name, cmp.Or(cacheStates[c.State], "is "+c.State), c.Why)), Next: c.Next}
		w.MarksCommands = hasCommand(c.Why)
		if c.State == api.CacheBehind && c.CurrentAgeMs != nil {
			w.SinceMs = max(1, *c.CurrentAgeMs)
		}
		if c.Incident != nil {
			w.SinceMs = max(w.SinceMs, c.Incident.SinceMs)
		}
	}

	if x := c.Example; x != nil {
		w.Children = append(w.Children, api.Why{Text: sentence("For example, " + WrongKey(*x))})
	}
	inStep := c.State == api.CacheInStep
	if x := c.SpotChecks; x != nil && x.AgeMs != nil && !Reassures(c, x.Different) {
		w.Children = append(w.Children, api.Why{Text: spotChecks(*x, inStep)})
	}
	if c.SettledAgeMs != nil && inStep {
		text := fmt.Sprintf("Delayed invalidations are complete up to %s ago.", roughly(*c.SettledAgeMs))
		w.Children = append(w.Children, api.Why{Text: text})
	}
	if c.HeldBy != "" && c.Reason != api.CacheNotSettled {
		w.Children = append(w.Children, api.Why{Text: sentence("Later changes wait for " + c.HeldBy)})
	}
	for _, remark := range []string{c.Warning, c.Note} {
		if remark != "" {
			w.Children = append(w.Children, api.Why{Text: sentence(remark), MarksCommands: hasCommand(remark)})
		}
	}
	if c.Unseen != "" {
		w.Children = append(w.Children, api.Why{Text: sentence("The checks do not cover everything: " + c.Unseen), MarksCommands: hasCommand(c.Unseen)})
	}

	for _, p := range open {
		if c.Incident == nil { // otherwise it waits for the same server, and would give other advice
			w.Children = append(w.Children, Reconciliation(p))
		}
	}
	if last := c.Compared; last != nil && !Reassures(c, last.Different) {
		w.Children = append(w.Children, api.Why{Text: fmt.Sprintf("Its last comparison is reconciliation %d: %s.", last.Reconciliation, compared(*last)),
			SinceMs: max(1, last.AgeMs), Past: true})
	}
	return w
}

func hasCommand(advice string) bool { return len(text.Phrases(advice)) > 1 }

// Reassures reports whether a count of differences must be left out, because "0 different" would contradict the cache's state.
func Reassures(c api.Cache, different uint64) bool {
	return c.State != api.CacheInStep && different == 0
}

// BrokenCaches names the failing servers, and the first few other caches that are not in step, and that the leader is not repairing.
func BrokenCaches(caches []api.Cache) (broken []api.Why) {
	const namedMax = 5
	broken = Incidents(caches)
	for _, c := range caches {
		justBehind := c.State == api.CacheBehind && (c.Routine || c.Reason == api.CacheCatchingUp)
		if c.State == api.CacheInStep || c.State == api.CacheRepairing || justBehind || c.Incident != nil {
			continue
		}
		if len(broken) >= namedMax {
			return append(broken, api.Why{Text: "More caches need attention.", Next: "quiesce cache status"})
		}
		why := Cache(c, nil)
		why.Text = "The cache " + why.Text
		why.Children = nil
		broken = append(broken, why)
	}
	return broken
}

func compared(c api.Comparison) string {
	if c.ValuesUnread {
		return Unchecked(c)
	}
	if c.UncheckedKeys > 0 {
		return found(c.Rows, c.Different) + ", " + Unchecked(c)
	}
	if c.Different > 0 && c.Repaired {
		return found(c.Rows, c.Different) + ", which it has repaired"
	}
	return found(c.Rows, c.Different)
}

// Unchecked describes what a reconciliation did with the keys whose values it could not read.
func Unchecked(c api.Comparison) string {
	text := "values not compared"
	if c.UncheckedKeys > 0 && c.Repaired {
		text = counted(int(c.UncheckedKeys), "key") + " removed unchecked"
	}
	if c.ValuesUnread && c.Different > 0 {
		text += ", " + counted(int(c.Different), "key") + " without a row"
	}
	return text
}

// roughly returns a time in its largest useful unit, rounded up.
func roughly(ms uint64) string {
	switch seconds := int((ms + 999) / 1000); {
	case seconds <= 120:
		return counted(seconds, "second")
	case seconds <= 2*3600:
		return counted((seconds+59)/60, "minute")
	default:
		return counted((seconds+3599)/3600, "hour")
	}
}

var keyClasses = map[string]string{
	"stale": "has a different value from its row", "missing": "is missing", "wrong_type": "has a different Redis type from the one that this cache writes",
	"no_ttl": "has no expiry", "wrong_ttl": "expires later than it should, or although it should stay", "orphan": "has no row",
	"spelling": "has another spelling than its row",
}

func spotChecks(x api.SpotChecks, inStep bool) string {
	result := fmt.Sprintf("In the last hour, spot checks compared %s and found %s.", counted(int(x.Rows), "row"), counted(int(x.Different), "difference"))
	if !inStep { // they may have stopped
		return result
	}

	pace := "They find any wrong key within " + roughly(x.AllRowsEveryMs)
	if x.TableEveryMs > 0 && roughly(x.TableEveryMs) != roughly(x.AllRowsEveryMs) {
		pace = fmt.Sprintf("They reach every row within %s, and find a key without a row within %s", roughly(x.TableEveryMs), roughly(x.AllRowsEveryMs))
	}
	return result + " " + pace + "."
}

// WrongKey says how a key differs.
func WrongKey(x api.WrongKey) string {
	return "key " + x.Key + " " + cmp.Or(keyClasses[x.Class], "differs")
}

func found(rows, different uint64) string {
	return fmt.Sprintf("%s, %s", counted(int(rows), "row"), counted(int(different), "difference"))
}

// waits has the sentences for the codes of [api.ReconciliationProgress.Waiting].
var waits = map[string]api.Why{
	"turn":               {Text: "It is waiting for other reconciliations to end, because of reconcile.reconciliations_max.", Next: "quiesce reconciliation ls"},
	"relay":              {Text: "It is waiting for changes that have not been read from MySQL yet.", Next: "quiesce outbox stats"},
	"not_applied":        {Text: "It cannot save its progress in the cluster.", Next: "quiesce why cluster"},
	"outbox_full":        {Text: "The outbox has no room for its repairs.", Next: "quiesce outbox stats"},
	"outbox_not_running": {Text: "The leader has not started to deliver changes yet."},
	"source_missing":     {Text: "The leader's configuration does not have its source.", Next: "quiesce source ls"},
	"source_unreachable": {Text: "MySQL does not answer.", Next: "quiesce source ls"},
	"source_locked":      {Text: "Another MySQL session holds a lock on the table.", Next: "To list the sessions, run in MySQL: SHOW PROCESSLIST"},
	"shard_changed":      {Text: "One of its shards has other columns, so it waits until all are migrated.", Next: "quiesce cache status MAPPING"},
	"source_not_primary": {Text: "Its MySQL server is not the primary.", Next: "quiesce source ls"},
	"source_denied":      {Text: "MySQL refuses its account.", Next: "quiesce mapping grants MAPPING"},
	"replica_behind":     {Text: "The MySQL replica that it reads is behind."},
	"target_missing":     {Text: "The leader's configuration does not have its target.", Next: "quiesce target ls"},
	"target_unreachable": {Text: "Redis does not answer.", Next: "quiesce target ls"},
	"target_not_primary": {Text: "Its Redis server is not the primary.", Next: "quiesce target ls"},
	"target_busy":        {Text: "Redis is busy."},
	"target_full":        {Text: "Redis has no memory left.", Next: "Raise its maxmemory, or remove keys."},
	"target_denied":      {Text: "Redis refuses its account.", Next: "quiesce mapping grants MAPPING"},
}

// Differences returns the number of wrong keys that a reconciliation has found. The absent keys that a fill writes do not count.
func Differences(p api.Reconciliation) uint64 {
	n := p.Counts.Differences - min(p.Filled, p.Counts.Missing, p.Counts.Differences)
	if p.Keys != nil {
		n += p.Keys.Orphan
	}
	return n
}

// repairs returns the words that say what a reconciliation has done about its differences, or "" if it has done nothing. Only
// the status of the cache shows whether its repairs were delivered.
func repairs(p api.Reconciliation) string {
	repaired := p.Counts.Repaired - min(p.Filled, p.Counts.Repaired)
	var deleted uint64
	if p.Keys != nil {
		deleted = p.Keys.Removed
	}

	switch differences := Differences(p); {
	case repaired+deleted == 0 || differences == 0 || p.UncheckedKeys > 0:
		return ""
	case repaired == 0:
		return ", and it has deleted " + counted(int(deleted), "key") + " without a row"
	case deleted > 0:
		return fmt.Sprintf(", and it has enqueued %s and deleted %s without a row", counted(int(repaired), "repair"), counted(int(deleted), "key"))
	case repaired >= differences:
		return ", for which it has enqueued repairs"
	}
	return fmt.Sprintf(", and it has enqueued repairs for %d of them", repaired)
}

// Reconciliation says how far a reconciliation is, and what holds it up.
func Reconciliation(p api.Reconciliation) api.Why {
	name := fmt.Sprintf("Reconciliation %d of %s", p.ID, p.Mapping)
	result := found(p.Counts.Rows, Differences(p))
	if p.UncheckedKeys > 0 {
		result = counted(int(p.Counts.Rows), "row") + ", " + counted(int(p.UncheckedKeys), "key") + " treated as stale without a comparison"
	}
	if p.Filled > 0 {
		rows, differences := counted(int(p.Counts.Rows), "row"), counted(int(Differences(p)), "difference")
		result = fmt.Sprintf("%s, %d of them written by the backfill, %s", rows, p.Filled, differences)
	}

	command := func(verb string) string { return fmt.Sprintf("quiesce reconciliation %s %d", verb, p.ID) }
	ended := max(1, p.AgeMs-min(p.AgeMs, p.TookMs))
	switch p.State {
	case api.ReconciliationDone:
		w := api.Why{Text: fmt.Sprintf("%s is done: %s%s.", name, result, repairs(p)), SinceMs: ended, Past: true}
		onlyFilled := p.Filled > 0 && Differences(p)+p.Counts.NotComparable+p.Counts.InFlight == 0
		if !p.Clean && !onlyFilled {
			w.Next = command("show")
		}
		return w
	case api.ReconciliationCancelled:
		return api.Why{Text: name + " was cancelled.", SinceMs: ended, Past: true}
	case api.ReconciliationFailed:
		return api.Why{Text: sentence(name + " has failed: " + p.Reason), SinceMs: ended, Past: true,
			Next: "Remove the cause, then: quiesce cache repair --dry-run " + argument(p.Mapping)}
	}

	w := api.Why{Text: fmt.Sprintf("%s is %d %% done: %s so far.", name, min(99, int(p.Percent)), result), SinceMs: max(1, p.AgeMs)}
	if p.Counts.Rows == 0 && Differences(p) == 0 { // "0 differences" would sound like a result
		w.Text = name + " has not compared a row yet."
	}
	if p.Phase == api.ReconciliationPhaseKeys {
		w.Text = fmt.Sprintf("%s is looking for keys without a row: %s so far.", name, result)
	}

	var cause api.Why
	switch g := p.Progress; {
	case p.State == api.ReconciliationPaused:
		cause = api.Why{Text: "It is paused.", Next: command("resume")}
	case p.State != api.ReconciliationRunning:
		cause = api.Why{Text: sentence("It is waiting for approval: " + p.Reason), Next: command("differences")}
	case g == nil || (g.Throttled == "" && g.Waiting == ""):
		return w
	case g.Throttled != "":
		cause = api.Why{Text: "It is throttled because " + cmp.Or(HeldBack(g.Throttled, ""), "the servers are busy") + ": " + g.Throttled + "."}
	case g.Waiting == "confirming":
		cause = api.Why{Text: fmt.Sprintf("It is checking %s again, because a delivery may be under way.", counted(g.Open, "difference"))}
	default:
		var known bool
		if cause, known = waits[g.Waiting]; !known {
			cause = api.Why{Text: "It is waiting: " + strings.ReplaceAll(g.Waiting, "_", " ") + ".", Next: "Look at the leader's log."}
		}
		cause.Next = strings.Replace(cause.Next, "MAPPING", argument(p.Mapping), 1)
	}
	w.Children = []api.Why{cause}
	return w
}

// MayKeepOrphans reports whether a reconciliation asks about keys without a row in the way that the repair of an adopted cache does.
func MayKeepOrphans(p api.Reconciliation) bool {
	return p.ApprovalFor == api.ApproveOrphans && p.Mode == api.ReconciliationInvalidate
}
