package config

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/node/config/configtest"
	"github.com/quiescehq/quiesce/reconcile"
)

func TestConfig_FlagBeatsEnvironmentBeatsFileBeatsDefault(t *testing.T) {
	t.Parallel()
	c, err := Load([]string{"-config", configtest.File(t, configtest.Good), "-min-voters", "3"}, configtest.Env("QUIESCE_LOG_FORMAT", "json", "QUIESCE_MIN_VOTERS", "4", "QUIESCE_DRAIN_DELAY", "3s"), new(bytes.Buffer))
	if err != nil {
		t.Fatal(err)
	}
	if c.MinVoters != 3 || c.LogFormat != "json" || c.DrainDelay != 3*time.Second || c.QuorumWait != 15*time.Second || c.NodeID != "n1" || len(c.Expect) != 2 {
		t.Errorf("%+v", c)
	}
}

func TestConfig_SaysEveryFaultAtOnce(t *testing.T) {
	t.Parallel()
	_, err := Load([]string{"-node-id", "N 1", "-http-addr", "0.0.0.0:80", "-peer-addr", "nowhere", "-log-store", "paper", "-election-timeout", "1ms", "-wal-segment-mib", "0", "-expect", "n2=127.0.0.1:1"}, configtest.Env(), new(bytes.Buffer))
	var usage UsageError
	if !errors.As(err, &usage) {
		t.Fatalf("not a usage error: %v", err)
	}
	for _, part := range []string{"node_id", "data_dir", "http_addr", "peer_addr", "log_store", "election_timeout", "wal_segment_mib", "expect"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("nothing about %s in: %v", part, err)
		}
	}
}

func TestConfig_TargetsOfEveryKind(t *testing.T) {
	t.Parallel()
	const kinds = `
  many: {kind: sentinel, addrs: ["10.0.0.2:26379", "10.0.0.1:26379"], master_name: shop, sentinel_password: x, db: 2}
  large: {kind: cluster, addrs: ["10.0.0.1:6379"], confirm: {replicas: 1, aof: true, timeout: 1s}}
`
	text := strings.Replace(configtest.Good, `targets: {cache: {addr: "127.0.0.1:6379"}}`, "targets:\n  cache: {addr: \"127.0.0.1:6379\"}"+kinds, 1)
	c, err := Load([]string{"-config", configtest.File(t, text)}, configtest.Env(), new(bytes.Buffer))
	if err != nil {
		t.Fatal(err)
	}
	for name, where := range map[string]string{"cache": "127.0.0.1:6379/0", "many": "sentinel://10.0.0.1:26379,10.0.0.2:26379/shop/2", "large": "cluster://10.0.0.1:6379//0"} {
		if got := c.Targets[name].Where(); got != where {
			t.Errorf("%s leads to %s, want %s", name, got, where)
		}
	}
	large, err := c.Targets["large"].Redis("large")
	if got := large.Confirm; err != nil || got.Replicas != 1 || !got.AOF || got.Timeout != time.Second {
		t.Errorf("%+v", got)
	}
	_, err = Load([]string{"-config", configtest.File(t, strings.Replace(text, "master_name: shop, ", "", 1))}, configtest.Env(), new(bytes.Buffer))
	var usage UsageError
	if !errors.As(err, &usage) || !strings.Contains(err.Error(), `target "many": the sentinels need the name`) {
		t.Errorf("sentinels without a name: %v", err)
	}
}

func TestConfig_LimitsOfReconciliations(t *testing.T) {
	t.Parallel()
	const limits = "reconcile: {reconciliations_max: 4, threads_running_max: 60, target_latency_max: 5ms, keys_per_second: 9000}\n"
	c, err := Load([]string{"-config", configtest.File(t, configtest.Good+limits)}, configtest.Env(), new(bytes.Buffer))
	if err != nil {
		t.Fatal(err)
	}
	want := reconcile.Default()
	want.ReconciliationsMax, want.ThreadsRunningMax, want.TargetLatencyMax, want.KeysPerSecond = 4, 60, 5*time.Millisecond, 9_000
	want.SpotRowsPerSecond = 500
	if got := c.Reconciliations(); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	_, err = Load([]string{"-config", configtest.File(t, configtest.Good+"reconcile: {reconciliations_max: 99}\n")}, configtest.Env(), new(bytes.Buffer))
	var usage UsageError
	if !errors.As(err, &usage) || !strings.Contains(err.Error(), "reconcile: 99 reconciliations at once") {
		t.Errorf("too many reconciliations: %v", err)
	}
}

func TestConfig_SaysWhichKindOfValueItExpects(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]string{
		"-wal-segment-mib=64MB": `-wal-segment-mib: "64MB" is not a whole number`,
		"-drain-delay=5":        `-drain-delay: "5" is not a duration, such as`,
	} {
		_, err := Load([]string{"-config", configtest.File(t, configtest.Good), flag}, configtest.Env(), new(bytes.Buffer))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", flag, err, want)
		}
	}
}

func TestConfig_DevNeedsNothing(t *testing.T) {
	t.Parallel()
	c, err := Load([]string{"-dev"}, configtest.Env(), new(bytes.Buffer))
	if err != nil || c.DataDir != "" || len(c.Expect) != 1 {
		t.Errorf("%+v %v", c, err)
	}
}
