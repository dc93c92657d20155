package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestMapping_SaysWhatItWaitsForAndWhatItsAccountsNeed(t *testing.T) {
	pool.Parallel(t)
	waits := api.Mapping{Name: "items", Revision: 1, Spec: json.RawMessage(`{"table": "items"}`), Changed: "the table changed: column v is gone; change the table back"}
	s := newServer(t, map[string]any{
		"GET /v1/mappings":               api.Mappings{Mappings: []api.Mapping{waits}},
		"GET /v1/mappings/items":         waits,
		"POST /v1/mappings/items/check":  api.MappingCheck{OK: true, Grants: []string{"GRANT SELECT (`id`) ON `shop`.`items` TO 'quiesce_read'@'%'", "ACL SETUSER quiesce on >... ~item:*"}},
		"POST /v1/mappings/rules/check":  api.MappingCheck{OK: true, Grants: []string{"ACL SETUSER q on >... resetkeys resetchannels -@all ~a:*"}},
		"POST /v1/mappings/broken/check": api.MappingCheck{Findings: []api.Finding{{Level: "error", Field: "table", Reason: "has no primary key"}}},
	})
	for line, want := range map[string]string{
		"mapping ls":            "items writes no values: " + waits.Changed,
		"mapping show items":    "# it writes no values: " + waits.Changed,
		"mapping grants items":  "TO 'quiesce_read'@'%';\nACL SETUSER quiesce on >... ~item:*\n",
		"mapping grants rules":  "access string instead: on -@all ~a:*\n",
		"mapping grants broken": "has no primary key",
	} {
		text, code := s.quiesce(strings.Fields(line)...)
		if !strings.Contains(text, want) || (code == 0) == strings.Contains(line, "broken") {
			t.Errorf("%s: exit code %d, want %q:\n%s", line, code, want, text)
		}
	}
}

func TestMappingGrants_WarnsThatTheRedisCommandRevokesOtherPermissions(t *testing.T) {
	pool.Parallel(t)
	s := newServer(t, map[string]any{
		"POST /v1/mappings/items/check": api.MappingCheck{OK: true, Grants: []string{"ACL SETUSER q on >... resetkeys resetchannels -@all ~a:*"}},
	})

	const want = `leave out "resetkeys resetchannels -@all"`
	if text, code := s.quiesce("mapping", "grants", "items"); code != 0 || !strings.Contains(text, want) {
		t.Errorf("got exit code %d and this output, want 0 and %q:\n%s", code, want, text)
	}
}
