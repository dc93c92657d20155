package cluster_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
)

// A machine has leaked. The others get a new key, without a restart.
func TestTrust_NodeWithARemovedKeyGetsNoMoreWrites(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	leaked, next := c.Follower(), clusterkey.New()
	for _, step := range []struct {
		keys []string
		logs string
	}{{[]string{next, c.Key()}, "another cluster key is first"}, {[]string{next}, "a cluster key was removed"}} {
		for _, n := range c.Others(leaked) {
			n.SetKeys(step.keys...)
		}
		for _, n := range c.Others(leaked) {
			n.AwaitOutput(step.logs, keysWithin)
		}
	}
	c.Await("the leaked node to lose the leader", func() error {
		if c.Ready(leaked) == nil {
			return fmt.Errorf("%s is ready", leaked.ID)
		}
		return nil
	})
	renewed := c.By(harness.Administrator(t, next))
	c.Await("a write", func() error {
		answer, err := renewed.Send(t.Context(), c.Others(leaked)[0], harness.Request{Method: http.MethodPut, Path: "/v1/services/secret", Body: api.PutService{}})
		if err != nil {
			return err
		}
		return answer.Into(nil)
	})
	answer, err := c.Send(t.Context(), leaked, harness.Request{Method: http.MethodGet, Path: "/v1/services/secret?consistency=" + api.Stale})
	if err != nil || answer.Status != http.StatusNotFound {
		t.Errorf("the leaked node answers %d %s, %v", answer.Status, answer.Body, err)
	}
}

func TestTrust_TokensThatEndWithAKeyAreNamedBefore(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	next, file := clusterkey.New(), filepath.Join(t.TempDir(), "cluster.key")
	former := clusterkey.Short(harness.Administrator(t, c.Key()).Token().Pin)
	if err := os.WriteFile(file, []byte(next), 0o600); err != nil {
		t.Fatal(err)
	}
	setKeys(t, c, next, c.Key())
	checks.WantPart(t, c.Command(t, 0, "token", "new", "shop", "-o", "json"), "stops working when key "+former+" is removed, and node")
	checks.WantPart(t, c.Command(t, 0, "token", "ls"), former)
	c.Command(t, 0, "--key", file, "token", "renew", "shop")
	ends := "removing key " + former + " would end secrets of these tokens: shop"
	checks.WantPart(t, c.Command(t, 0, "node", "keys"), ends)
	c.Command(t, 0, "token", "renew", "shop", "--finish")
	if out := c.Command(t, 0, "node", "keys"); strings.Contains(out, ends) {
		t.Errorf("after the renewal:\n%s", out)
	}
}

func TestTrust_RestoreSaysWhichTokensItLeavesOutAndTakesThemIfAsked(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	file := filepath.Join(t.TempDir(), "backup")
	issue := func(name string) *harness.Cluster {
		line, _, _ := strings.Cut(c.Command(t, 0, "token", "new", name, "admin:*"), "\n")
		made, err := token.Parse(line)
		if err != nil {
			t.Fatal(err)
		}
		return c.By(token.Fixed(made))
	}
	shop, formerAda := issue("shop"), issue("ada")
	c.Command(t, 0, "backup", "save", file)
	c.Command(t, 0, "token", "rm", "shop")
	c.Command(t, 0, "token", "rm", "ada")
	ada := issue("ada")

	const forbidden, leftOut = 67, "2 of the backup left out, so their users are locked out: --with-tokens"
	checks.WantPart(t, ada.Command(t, 0, "backup", "restore", file, "--dry-run"), leftOut)
	checks.WantPart(t, ada.Command(t, 0, "backup", "restore", file, "--reason", "test"), leftOut)
	shop.Command(t, forbidden, "lock", "ls")
	out := ada.Command(t, 0, "backup", "restore", file, "--reason", "test", "--with-tokens")
	checks.WantPart(t, out, "1 taken from the backup")
	checks.WantPart(t, out, "1 of the backup left out")
	shop.Command(t, 0, "lock", "ls")
	formerAda.Command(t, forbidden, "lock", "ls")
	for line := range strings.Lines(ada.Command(t, 0, "audit")) {
		if strings.Contains(line, "cluster.restore") {
			checks.WantPart(t, line, " ada ")
			return
		}
	}
	t.Error("the audit has no restore")
}
