package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// summary returns the plan for programs.
func (p *filePlan) summary() any {
	changes := []change{}
	for _, c := range p.changes {
		shown := *c
		if c.cache != nil {
			shown.Notes = slices.Concat(c.cache.plan.Notes, c.Notes)
		}
		changes = append(changes, shown)
	}
	return struct {
		Cluster   string   `json:"cluster"`
		Changes   []change `json:"changes"`
		Unchanged int      `json:"unchanged"`
		Dropped   []string `json:"dropped,omitempty"`
		Warnings  []string `json:"warnings,omitempty"`
	}{p.cluster.ID, changes, p.unchanged, p.dropped, p.warnings}
}

var actionSigns = map[string]string{actionAdd: "+", actionChange: "~", actionRemove: "-"}

// write prints the plan for people.
func (p *filePlan) write() {
	fmt.Fprintf(p.out, "The plan is for the cluster %s at %s.\n\n", plain(p.cluster.ID), plain(p.cluster.LeaderURL))
	p.writeChanges()
	counts := map[string]int{}
	for _, c := range p.changes {
		counts[c.Action]++
	}
	if len(p.changes) == 0 {
		fmt.Fprintf(p.out, "Nothing to change: the cluster has the %s and %s of the file.\n",
			text.Count(uint64(len(p.app.Caches)), "cache"), text.Count(uint64(len(p.app.Services)), "service"))
	} else {
		fmt.Fprintf(p.out, "\n%d to add, %d to change, %d to remove, %d unchanged.\n",
			counts[actionAdd], counts[actionChange], counts[actionRemove], p.unchanged)
	}
	if len(p.dropped) > 0 {
		fmt.Fprintf(p.out, "The file no longer has %s; --prune would remove that.\n", firstNames(p.dropped))
	}
	for _, warning := range p.warnings {
		fmt.Fprintln(p.out, plain(warning))
	}
}

// firstNames lists some names, and counts the rest.
func firstNames(names []string) string {
	const namedMax = 10
	named := strings.Join(names[:min(namedMax, len(names))], ", ")
	if len(names) > namedMax {
		named += fmt.Sprintf(" and %d more", len(names)-namedMax)
	}
	return named
}

func (p *filePlan) writeChanges() {
	for _, c := range p.changes {
		fmt.Fprintf(p.out, "%s %s %s\n", actionSigns[c.Action], c.Kind, c.Name)
		_ = p.indented(func() error {
			if a := c.cache; a != nil && !a.plan.Unchanged {
				a.describe()
				a.describeRest()
			}
			for _, note := range c.Notes {
				p.step(note.Topic, "%s", note.Text)
			}
			return nil
		})
	}
}
