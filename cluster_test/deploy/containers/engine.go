package containers

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	page      = "docs/install.md"
	chartPage = "deploy/helm/README.md"
)

// hosts has the address of each container that has a name in the shipped files.
var hosts = map[string]string{
	"quiesce-1": "127.0.1.1", "quiesce-2": "127.0.1.2", "quiesce-3": "127.0.1.3",
	"quiesce-0.quiesce": "127.0.2.1", "quiesce-1.quiesce": "127.0.2.2", "quiesce-2.quiesce": "127.0.2.3",
	"orders-0.orders": "127.0.3.1", "orders-1.orders": "127.0.3.2", "orders-2.orders": "127.0.3.3",
	"quiesce-0.quiesce.store.svc": "127.0.4.1", "quiesce-1.quiesce.store.svc": "127.0.4.2", "quiesce-2.quiesce.store.svc": "127.0.4.3",
}

// engine runs commands in the image. Its shell has the image's files in the folder root.
type engine struct {
	harness.Shell
	programs string // folder
	image    struct {
		User string
		Env  []string
	}
}

// container is a command with its surroundings.
type container struct {
	command, env []string
	mounts       []mount
}

type mount struct {
	from, to string
	readOnly bool
}

func newEngine(t harness.T) *engine {
	e := &engine{programs: filepath.Join(harness.Root(t), "bin", "containers")}
	e.Shell = harness.Shell{Dir: t.TempDir(), Env: []string{harness.Path(e.programs), "HOME=" + t.TempDir()}}
	var manifests []struct {
		Config string
		Layers []string
	}
	decode(t, e.Must(t, `tar -xf "$1/image.tar"; cat manifest.json`, e.programs), &manifests)
	decode(t, e.Must(t, `cat "$1"`, manifests[0].Config), &struct{ Config any }{&e.image})
	names := "127.0.0.1 localhost\n"
	for name, address := range hosts {
		names += address + " " + name + "\n"
	}
	e.Write(t, "root/etc/hosts", names)
	e.Must(t, `tar -xpf "$1" -C root; cp "$2/orders" root/usr/local/bin; mkdir root/proc; mount --bind root/etc/hosts /etc/hosts`, manifests[0].Layers[0], e.programs)
	return e
}

// script returns a script that becomes the container. Its arguments are added to the command. Its mounts end with it.
func (e *engine) script(t harness.T, c container) string {
	root := filepath.Join(e.Dir, "root")
	steps := []string{quoted("mount", "--bind", "-o", "ro", root, root), quoted("mount", "-t", "proc", "proc", root+"/proc")}
	for _, m := range append(c.mounts, mount{from: "/dev/null", to: "/dev/null"}) {
		e.Must(t, `if test -d "$1"; then mkdir -p "$2"; else mkdir -p "$(dirname "$2")"; touch "$2"; fi`, m.from, root+m.to)
		steps = append(steps, quoted("mount", "--bind", "-o", map[bool]string{true: "ro", false: "rw"}[m.readOnly], m.from, root+m.to))
	}
	enter := slices.Concat(e.image.Env, c.env)
	steps = append(steps, fmt.Sprintf(`exec env -i %s "$(command -v chroot)" %s "$@"`, quoted(enter...), quoted(append([]string{"--userspec", e.image.User, root}, c.command...)...)))
	return "exec " + quoted("unshare", "--mount", "sh", "-ec", strings.Join(steps, "\n"), "container") + ` "$@"`
}

func quoted(words ...string) string {
	out := make([]string, len(words))
	for i, word := range words {
		out[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return strings.Join(out, " ")
}

func decode(t harness.T, text string, into any) {
	if err := json.Unmarshal([]byte(text), into); err != nil {
		t.Fatalf("cannot decode the JSON: %v: %s", err, text)
	}
}
