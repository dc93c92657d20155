package firstuse

import (
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestFirstStart_NamesTheMissingNodeAndWhyItIsMissing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.Must(t, `quiesce-node init made --yes --mysql "$M" --redis "$R" --nodes `+
		strings.Join([]string{harness.FreeAddrs(t, 2), harness.FreeAddrs(t, 2), harness.FreeAddrs(t, 2)}, ","))
	u.withEnv("made")
	u.start("quiesce-node --config made/n1.yaml", "serving")
	u.start("quiesce-node --config made/n2.yaml", "serving")

	explains := func(reason string) {
		t.Helper()
		u.await("quiesce status --stale", 0, "has not formed yet", "n3 at ", reason)
		for command, code := range map[string]int{"quiesce why --timeout 1s": 0, "quiesce status --timeout 1s": 69, withCurl + "call /ui/": 0} {
			u.await(command, code, reason)
			u.want(command, code) // whichever node it has asked last
			if out, _ := u.Try(t, command); strings.Contains(out, "recover") || strings.Contains(out, "0 of 0") {
				t.Errorf("%s prints:\n%s", command, out)
			}
		}
	}
	explains("is unreachable")

	for change, reason := range map[string]string{
		"quiesce-node key new > wrong/cluster.key":  "another cluster key",
		"sed -i 's/id: n2,/id: n4,/' wrong/n3.yaml": "another list of members",
	} {
		u.Must(t, "rm -rf wrong; cp -a made wrong; rm -rf wrong/data-*; "+change)
		wrong := u.start("quiesce-node --config wrong/n3.yaml", "serving")
		explains(reason)
		must(t, wrong.Signal(syscall.SIGKILL))
		wrong.Wait(t, harness.ReadyWithin)
	}

	u.start("quiesce-node --config made/n3.yaml", "serving")
	u.await("quiesce why", 0, "3 of 3 nodes answer")
}

func TestWhy_AStrangersTokenIsListedButFailsNoCheck(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	u.withNode("")
	u.Must(t, `revoked=$(quiesce token new gone 2>/dev/null); quiesce token rm gone; ! BASH_ENV= QUIESCE_TOKEN=$revoked quiesce lock ls`)
	u.want("quiesce why --check", 0, "refused")
}
