package tutorial

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestOutboxPage_RunsAsPrinted(t *testing.T) {
	tier.Full(t)
	r := newReader(t, programs(t))
	r.run(steps(checks.Source(t, page))[0], 0) // the tutorial's table
	ports := strings.NewReplacer("127.0.0.1:7400", harness.FreeAddrs(t, 2), "127.0.0.1:7402", harness.FreeAddrs(t, 2), "127.0.0.1:7404", harness.FreeAddrs(t, 2))

	// The commands for prepared events continue those of the outbox.
	all := steps(ports.Replace(checks.Source(t, "docs/outbox.md") + checks.Source(t, "docs/triggers.md")))
	if len(all) < stepsMin {
		t.Fatalf("the page has only %d commands", len(all))
	}
	for _, s := range all {
		r.followOutboxStep(s)
	}
}

func (r *reader) followOutboxStep(s step) {
	switch {
	case strings.HasPrefix(s.command, "quiesce-node init"):
		r.run(step{"echo y | " + s.command, strings.Replace(s.output, "[y/N] y", "[y/N]", 1)}, 0)
	case strings.HasSuffix(s.command, " &"):
		r.shell.Start(r.t, asNobody+`bash -c "exec $1"`, strings.TrimSuffix(s.command, " &"))
	case s.command == "sudo systemctl stop redis":
		r.redis.Do("SAVE") // as the packages of Redis do
		r.redis.Stop()
	case s.command == "sudo systemctl start redis":
		r.redis.Start()
	case strings.HasPrefix(s.command, "export ID=…"):
		var prepared api.Prepared
		must(r.t, json.Unmarshal([]byte(r.last), &prepared))
		r.before += "export ID=" + prepared.ID + " FENCE_ID=" + prepared.Fence.ID + "\n"
	case strings.HasPrefix(s.command, ". "), strings.HasPrefix(s.command, "export "), strings.HasPrefix(s.command, "post()"):
		r.before += s.command + "\n"
	case s.command == "quiesce outbox ls": // the first attempt may not have failed yet
		r.run(s, harness.ReadyWithin)
	default:
		r.run(s, 0)
	}
}
