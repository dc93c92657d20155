package main

import (
	"github.com/quiescehq/quiesce/cluster_test/checks"
	"github.com/quiescehq/quiesce/cluster_test/harness"
)

const page = "docs/install.md"

func main() {
	checks.Main("install", func(r *checks.Run) {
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
			})
		git := newUser(r)
		_ = r.Check("git URL: a release is tagged, and go install gives both programs", git.installByVersion) &&
			r.Check("git URL: three nodes, a lock, a row in Redis, and each SDK module by its version", func(t harness.T) { git.mainJob(t, "") })
	})
}
