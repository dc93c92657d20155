package explain

import "strings"

// throttleCauses has a clause for each code with which the field throttled of a reconciliation can begin.
var throttleCauses = map[string]string{
	"backlog":         "more changes await delivery than reconcile.backlog_max allows",
	"threads_running": "MySQL runs more threads than reconcile.threads_running_max allows",
	"target_latency":  "Redis responds more slowly than reconcile.target_latency_max allows",
	"rate":            "it has reached its own rate, or that of reconcile.keys_per_second",
	"removals":        "it invalidates keys gradually, up to reconcile.removals_per_second",
	"outside_window":  "the --window of its schedule is closed",
}

// HeldBack returns a clause on why a running reconciliation is held back, which names the setting, or "" if it is not. The arguments
// are fields of its progress. The clause has no figures, so it stays the same while its cause does.
func HeldBack(throttled, waiting string) string {
	if waiting == "turn" {
		return "as many others are scanning as reconcile.reconciliations_max allows"
	}
	code, _, _ := strings.Cut(throttled, " ")
	return throttleCauses[code]
}
