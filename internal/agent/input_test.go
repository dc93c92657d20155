package agent

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestInput_WrongLineGetsOneErrorAndAffectsNobodyElse(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	bystander := w.hold("lock a")
	for input, want := range map[string]string{
		"unlock a":                             `error invalid unknown request "unlock"`,
		"\x16\x03\x01\xff":                     "error invalid the line is not UTF-8",
		"lock " + strings.Repeat("x", 100_000): "error invalid the line is longer than 4096 bytes",
		"lock a\nping 1":                       "error invalid unexpected line",
		"drain":                                "error unsupported ",
	} {
		p := w.ask(input)
		p.expect(want)
		p.expectEnd()
		bystander.valid()
	}
	for _, input := range []string{"ping", "ping 1.5", "ping 99999999999999999", "lock c", strings.Repeat("x", lineBytesMax)} {
		p := w.hold("lock b").write(input)
		p.expect("error invalid ")
		p.expectEnd()
		bystander.valid()
	}
}

func TestInput_ClientThatNeverReadsGetsAnError(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	bystander, deaf := w.hold("lock a"), w.hold("lock b")
	deaf.write(strings.Repeat("ping 1\n", 500_000)) // more than the buffers hold, so it returns only if the agent keeps reading
	bystander.valid()
	line := deaf.read()
	for strings.HasPrefix(line, "valid ") {
		line = deaf.read()
	}
	if !strings.HasPrefix(line, "error not_reading ") {
		t.Errorf("the last line is %q", line)
	}
	deaf.release()
}

func TestInput_ConnectionBeyondTheLimitGetsAnError(t *testing.T) {
	t.Parallel()
	w := start(t, Config{ConnectionsMax: 2}, nil)
	bystander, other := w.hold("lock a"), w.hold("lock b")
	w.ask("lock c").expect("error too_many_connections ")
	for range 2 * refusedMax {
		w.connect().expect("error too_many_connections ")
	}
	bystander.valid()
	other.release()
	harness.Until(w.t, "free slots", func() bool { return len(w.served) == 1 })
	w.hold("lock c")
}

func TestInput_ConnectionWithoutARequestGetsAnError(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := start(t, Config{}, nil)
	bystander := w.hold("lock a")
	w.connect().expect("error invalid no request came")
	bystander.valid()
}
