package setup

import (
	"testing"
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
