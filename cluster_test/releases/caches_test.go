package releases

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// recordedCache is a cache that a node of f84cec7 has filled from a real MySQL, and followed by its binary log.
type recordedCache struct {
	name      string
	embeds    bool
	groups    bool
	truncated bool // it needs a reconciliation, which awaits approval
}

// The backup and the snapshots of f84cec7 have the first caches, and one prepared XA transaction. The logs after the
// snapshots add the others, and a second transaction.
var (
	cachesOfSnapshot = []recordedCache{{name: "products"}, {name: "carts", embeds: true}, {name: "latest-carts", groups: true}, {name: "coupons", truncated: true}}
	cachesOfLog      = []recordedCache{{name: "cart-hashes", embeds: true}, {name: "all-carts", groups: true}, {name: "banners", truncated: true}}
)

func TestFolder_CachesOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "f84cec7", store)
			c.Nodes[0].Start()
			c.AwaitReady()
			servesRecordedState(t, c, "only-in-the-log")
			hasRecordedCaches(t, c, slices.Concat(cachesOfSnapshot, cachesOfLog), 2)
		})
	}
}

func TestBackup_CachesOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "f84cec7")
	servesRecordedState(t, c)
	hasRecordedCaches(t, c, cachesOfSnapshot, 1)
}

// restored returns a running node that has restored the backup of a release.
func restored(t *testing.T, commit string) *harness.Cluster {
	unpacked, err := gzip.NewReader(bytes.NewReader(read(t, "testdata", commit, "backup.gz")))
	must(t, err)
	backup, err := io.ReadAll(unpacked)
	must(t, err)
	c := harness.Start(t, harness.Options{Nodes: 1, Open: true})
	if answer, err := c.Restore(c.Nodes[0], backup, "reason=test&foreign=true"); err != nil || answer.Status != http.StatusOK {
		t.Fatalf("the restore is answered with %d %s: %v", answer.Status, answer.Body, err)
	}
	c.AwaitReady()
	return c
}

// hasRecordedCaches checks the state of a running node. Each prepared transaction came with a change of one more
// product, whose event is pending because that mapping is paused.
func hasRecordedCaches(t *testing.T, c *harness.Cluster, caches []recordedCache, prepared int) {
	t.Helper()
	state, _, err := fsm.ReadBackup(bytes.NewReader(c.Backup(c.Nodes[0])))
	must(t, err)
	if position := state.LogPosition("main"); !strings.Contains(position, `"binlog.000001"`) {
		t.Errorf("the position in the binary log is %q", position)
	}
	if held, pending := state.HeldAt("main"), state.Pending("products"); len(held) != prepared || pending != prepared {
		t.Errorf("the prepared transactions are %+v and %d events are pending, want %d of each", held, pending, prepared)
	}
	var compiled mapping.Cache
	for _, want := range caches {
		c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/mappings/" + want.name}, nil)
		m, _ := state.Mapping(want.name)
		rule, err := compiled.Compile(m.Name, m.Revision, m.Spec, m.Columns)
		must(t, err)
		spec := rule.Spec()
		if spec.Way != mapping.WayBinlog || m.Captured == "" {
			t.Errorf("%s has the way %q and is captured as %q", m.Name, spec.Way, m.Captured)
		}
		need, needed := state.NeedOf(m.Name)
		waiting, _ := state.Unfinished(m.Name)
		got := recordedCache{name: m.Name, embeds: len(spec.Embed) > 0, groups: spec.Group != nil,
			truncated: needed && need.Reconciliation == waiting.ID && waiting.State == fsm.ReconciliationAwaitingApproval}
		if got != want {
			t.Errorf("the cache is %+v, want %+v", got, want)
		}
	}
}
