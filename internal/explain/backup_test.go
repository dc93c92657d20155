package explain

import (
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

func TestBackups_AreJudgedOnlyByWhatTheNodesReport(t *testing.T) {
	const hour = 3_600_000
	type reports = []*api.NodeBackups
	none := &api.NodeBackups{}
	for name, c := range map[string]struct {
		reports reports
		want    string
	}{
		"older or development nodes": {reports{nil, nil}, ""},
		"one node may write some":    {reports{none, nil}, ""},
		"no node writes any":         {reports{none, none}, "No node writes automatic backups."},
		"one node is enough":         {reports{none, {EveryMs: hour, AgeMs: 5_000}}, "n2 writes automatic backups. Its last backup is 5 seconds old."},
		"just started":               {reports{{EveryMs: hour}, nil}, "n1 writes automatic backups. It knows of no backup yet."},
		"failing": {reports{{EveryMs: hour, AgeMs: 3 * hour, OverdueMs: 2 * hour, Failing: true, Failure: "disk full"}, none},
			"The backups of n1 fail: disk full. Its last backup is 3 hours old."},
		"hanging": {reports{none, {EveryMs: hour, OverdueMs: hour}}, "A backup of n2 is overdue. It knows of no backup yet."},
		"recovered": {reports{{EveryMs: hour, AgeMs: 1, Failure: "disk full", FailureAgeMs: hour}, none},
			"n1 writes automatic backups. Its last backup is 1 second old. An attempt failed 60 minutes ago: disk full."},
	} {
		nodes := voters("alive", "alive")
		nodes[0].Backups, nodes[1].Backups = c.reports[0], c.reports[1]
		var got []string
		for _, why := range slices.Concat(BackupFaults(nodes), NoBackups(nodes), LastBackups(nodes)) {
			got = append(got, why.Text)
		}
		if strings.Join(got, " | ") != c.want {
			t.Errorf("%s:\n got %q\nwant %q", name, got, c.want)
		}
	}
}

func TestBackups_ANodeThatHasLeftDoesNotHideTheNotice(t *testing.T) {
	nodes := []api.Node{{ID: "n1", Suffrage: "voter", Backups: &api.NodeBackups{}}, {ID: "n2", Status: "left"}}
	if len(NoBackups(nodes)) != 1 || len(NoBackups(nodes[1:])) != 0 {
		t.Errorf("with a member: %v; without one: %v", NoBackups(nodes), NoBackups(nodes[1:]))
	}
}
