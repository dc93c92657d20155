package main

import (
	"net"
	"os"
	"strconv"

	"github.com/quiescehq/quiesce/cluster_test/checks"
)

const page = "docs/install.md"

func main() {
	checks.Main("containers", func(r *checks.Run) {
		parts := map[string]func(*checks.Run, *engine){"compose": tryCompose, "kubernetes": tryKubernetes}
		wanted := os.Args[1:]
		if len(wanted) == 0 {
			wanted = []string{"compose", "kubernetes"}
		}
		requireIsolation(r)
		e := newEngine(r)
		for _, name := range wanted {
			if parts[name] == nil {
				r.Fatalf("there is no part %q: use compose or kubernetes", name)
			}
			parts[name](r, e)
		}
	})
}

// requireIsolation refuses to start servers where other machines could reach them, or to mount over the machine's files.
func requireIsolation(r *checks.Run) {
	interfaces, err := net.Interfaces()
	if err != nil {
		r.Fatal(err)
	}
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0 {
			r.Fatalf("this network has the interface %s: run make containers", i.Name)
		}
	}
	own, err := os.Readlink("/proc/self/ns/mnt")
	parents, errParent := os.Readlink("/proc/" + strconv.Itoa(os.Getppid()) + "/ns/mnt")
	if err != nil || errParent != nil || own == parents {
		r.Fatal("this program needs mounts of its own: run make containers")
	}
}
