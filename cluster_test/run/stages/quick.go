package main

import (
	"encoding/json"
	"io"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// splitByQuickTests separates the tests of the packages that have one in the quick tier from the others, whose packages need not be built.
func splitByQuickTests(tests []test) (built, idle []test) {
	hasQuickTest := map[string]bool{}
	for _, t := range tests {
		hasQuickTest[t.folder] = hasQuickTest[t.folder] || t.runBy() == ""
	}

	for _, t := range tests {
		switch {
		case hasQuickTest[t.folder]:
			built = append(built, t)
		case t.isInWorkspace():
			idle = append(idle, t)
		}
	}
	return built, idle
}

// printSkipped prints the events with which some tests would skip themselves, so that the last line of the run counts them.
func printSkipped(out io.Writer, tests []test) error {
	type event struct{ Action, Package, Test, Key, Value string }
	lines := json.NewEncoder(out)
	for _, t := range tests {
		for _, e := range []event{{Action: "attr", Key: tier.RunByAttribute, Value: t.runBy()}, {Action: "skip"}} {
			e.Package, e.Test = modulePath+t.folder, t.name
			if err := lines.Encode(e); err != nil {
				return err
			}
		}
	}
	return nil
}
