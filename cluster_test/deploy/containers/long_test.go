package containers

import (
	"flag"
	"net"
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
)

func TestMain(m *testing.M) { os.Exit(checks.Main(m)) }

func TestLong_ImageRunsInComposeKubernetesAndHelm(t *testing.T) {
	r := checks.Begin(t)
	wanted := flag.Args()
	if len(wanted) == 0 {
		wanted = []string{"compose", "kubernetes", "helm"}
	}
	requireIsolation(r)
	e := newEngine(r)
	plane := &controlPlane{engine: e}
	for _, name := range wanted {
		switch name {
		case "compose":
			tryCompose(r, e)
		case "kubernetes":
			tryKubernetes(r, plane.namespace(r, "shop"))
		case "helm":
			tryHelm(r, plane.namespace(r, "store"))
		default:
			r.Fatalf("there is no part %q: use compose, kubernetes or helm", name)
		}
	}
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
	outer := os.Getenv("QUIESCE_OUTER_MOUNTS")
	if err != nil || outer == "" || own == outer {
		r.Fatal("this program needs mounts of its own: run make containers")
	}
}
