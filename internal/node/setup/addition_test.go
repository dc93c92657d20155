package setup

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/backend/address"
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

		"targets: {old: {addr: a}} # ours\n": `targets: {"new":{"addr":"b"}, old: {addr: a}} # ours` + "\n",
		"targets: {}":                        `targets: {"new":{"addr":"b"}}`,
		"targets: ~ # none":                  `targets: {"new":{"addr":"b"}} # none`,
		`{"node_id": "n1"}`:                  `{"targets": {"new":{"addr":"b"}}, "node_id": "n1"}`,
	} {
		if got := a.insertedInto(file); got != want {
			t.Errorf("%q became %q, want %q", file, got, want)
		}
	}
}

func TestAddition_EditsFilesThatWindowsHasSaved(t *testing.T) {
	t.Parallel()
	inUTF16 := func(ascii string) string { return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }
	withBOM := func(text string) string { return "\ufeff" + text }
	const file = `{node_id: n1, data_dir: /data, expect: [{id: n1, peer_addr: "127.0.0.1:9101"}], peer_addr: "127.0.0.1:9101", ` +
		`http_addr: "127.0.0.1:8101", sources: {main: {dsn: "u:${password:db}@tcp(db1:3306)/shop"}}}`

	for name, encode := range map[string]func(string) string{"a BOM": withBOM, "UTF-16": inUTF16} {
		path := configtest.File(t, encode(file))
		passwords := encode("redis.many=former\r\ndb=kept\r\n")
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), config.PasswordsFile), []byte(passwords), 0o600); err != nil {
			t.Fatal(err)
		}
		var loaded config.Config
		load := func(path string) (err error) {
			loaded, err = config.Load([]string{"--config", path}, configtest.Env(), io.Discard)
			return err
		}

		if err := AddOutbox(path, "main", load); err != nil || loaded.Sources["main"].Outbox.DSN != "u:kept@tcp(db1:3306)/shop" {
			t.Errorf("with %s: got the outbox %q and the error %v, want the source's account", name, loaded.Sources["main"].Outbox.DSN, err)
		}

		path = filepath.Join(filepath.Dir(path), "other.yaml")
		if err := os.WriteFile(path, []byte(encode(file)), 0o600); err != nil {
			t.Fatal(err)
		}
		err := TargetAddition("many", address.Redis{Addrs: []string{"127.0.0.1:6379"}, Password: "new"}).AddTo(path, false, load)
		if got := loaded.Targets["many"].Password; err != nil || got != "new" {
			t.Errorf("with %s: got the password %q and the error %v, want the new one", name, got, err)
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
