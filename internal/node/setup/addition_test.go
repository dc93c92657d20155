package setup

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/address"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

func TestAddition_KeepsTheLinesAndTheIndentationOfAFile(t *testing.T) {
	t.Parallel()
	a := Addition{section: "targets", text: "new:\n  addr: b\n"}
	for file, want := range map[string]string{
		"node_id: n1": "node_id: n1\ntargets:\n  new:\n    addr: b\n",
		"targets: # ours\n# old\n    old: {addr: a}\n": "targets: # ours\n    new:\n      addr: b\n# old\n    old: {addr: a}\n",
		"targets:\nnode_id: n1\n":                      "targets:\n  new:\n    addr: b\nnode_id: n1\n",
	} {
		if got := a.insertedInto(file); got != want {
			t.Errorf("%q became %q, want %q", file, got, want)
		}
	}
}

func TestTargetAddition_KeepsBothPasswordsOutOfTheConfiguration(t *testing.T) {
	t.Parallel()
	server := address.Redis{Addrs: []string{"127.0.0.1:26379"}, MasterName: "shop", Password: "hidden@1", SentinelPassword: `hidden&2%41 "#`}
	path := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(path, []byte(strings.Replace(configtest.Good, `targets: {cache: {addr: "127.0.0.1:6379"}}`, "", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	var loaded config.Config
	load := func(path string) (err error) {
		loaded, err = config.Load([]string{"--config", path}, configtest.Env(), io.Discard)
		return err
	}
	if err := TargetAddition("many", server).AddTo(path, false, load); err != nil {
		t.Fatal(err)
	}
	if got := loaded.Targets["many"]; got.Password != server.Password || got.SentinelPassword != server.SentinelPassword || got.MasterName != "shop" {
		t.Errorf("the node reads %+v", got)
	}
	if content, err := os.ReadFile(path); err != nil || strings.Contains(string(content), "hidden") {
		t.Errorf("the configuration has a password, or cannot be read (%v):\n%s", err, content)
	}
}
