package alert

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestLegacy_HookReceivesAKindByTheNameThatItAskedFor(t *testing.T) {
	t.Parallel()
	h := Hook{URL: "http://127.0.0.1/hook", Kinds: []Kind{"held"}}
	if err := h.Validate(); err != nil || !h.wants(AwaitingApproval) || h.wants(Need) {
		t.Fatalf("the hook does not get exactly its kind: %v", err)
	}
	body, err := json.Marshal(h.withLegacyNames(Notice{Kind: AwaitingApproval, Reconciliation: 7}))
	if err != nil || !strings.Contains(string(body), `"kind":"held"`) || !strings.Contains(string(body), `"reconciliation":7,"pass":7`) {
		t.Errorf("got %s, %v; want the kind held, and 7 as both reconciliation and pass", body, err)
	}
}
