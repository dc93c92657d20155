package abuse

import (
	"slices"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// report is the last line of the output.
type report struct {
	Attacks       int `json:"attacks"`
	Refused       int `json:"refused"`
	GotThrough    int `json:"got_through"`
	LeaderChanges int `json:"leader_changes"`
	MaxRSSMB      int `json:"max_rss_mb"`
}

// attack attacks two clusters: one with a key, where the attackers have no token with the necessary rights, and one
// without a key, where a web page attacks.
func attack(t harness.T, crowd int) report {
	var r report
	closed := begin(t, harness.Options{Settings: map[string]string{"log_level": "error", "election_timeout": "5s"}}, &r)
	for _, c := range closed.callers() {
		for _, op := range closed.operations {
			closed.try(c, op)
		}
	}
	closed.crowd(crowd)
	closed.strangersAmongNodes()
	closed.end()

	open := begin(t, harness.Options{Open: true, Settings: map[string]string{"log_level": "error", "election_timeout": "5s"}}, &r)
	for _, page := range pages {
		for _, op := range open.operations {
			if slices.Contains(page.harmless, op.method) {
				continue
			}
			open.try(page.caller, op)
		}
	}
	open.end()
	return r
}
