package install

import (
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tutorial"
)

func TestMain(m *testing.M) { os.Exit(checks.Main(m)) }

func TestLong_ReleaseWorksOutsideTheCheckout(t *testing.T) {
	r := checks.Begin(t)
	d := readDist(r)
	r.Figures["artefacts"] = len(d.files)
	r.Check("the checksums cover all files", d.checksums)
	for _, target := range targets {
		r.Check("each file for "+target+" has the programs for it", func(t harness.T) { d.contents(t, target) })
	}
	deb := newUser(r)
	_ = r.Check("deb: it installs, and its unit starts a node with its file", func(t harness.T) { deb.installDeb(t, d) }) &&
		r.Check("deb: three nodes, a lock, a row in Redis, and each SDK module from a checkout", func(t harness.T) {
			deb.mainJob(t, checks.Printed(t, page, "-replace"))
		}) &&
		r.Check("deb: the tutorial, without root, on MySQL 8.4 as installed and a Redis with a password", func(t harness.T) {
			tutorial.Follow(t, deb.Dir+"/usr/bin")
		})
	x := newTeam(r, d)
	r.Figures["real_systemd"] = 0
	if _, booted := x.server.(*withSystemd); booted {
		r.Figures["real_systemd"] = 1
	}
	_ = r.Check("deb: init writes the files of the unit, and the node reports that it is ready", x.setsUpService) &&
		r.Check("deb: a file with thirty tables is applied and changed", x.appliesFile) &&
		r.Check("deb: a second database is added", x.addsDatabase) &&
		r.Check("deb: after the removal, both servers are as they were", x.uninstalls)
	git := newUser(r)
	_ = r.Check("git URL: a release is tagged, and go install gives both programs", git.installByVersion) &&
		r.Check("git URL: three nodes, a lock, a row in Redis, and each SDK module by its version", func(t harness.T) { git.mainJob(t, "") })
}
