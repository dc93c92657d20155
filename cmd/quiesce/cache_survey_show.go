package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/staleness"
	"github.com/quiescehq/quiesce/internal/text"
)

func writeStaleness(w io.Writer, r staleness.Report) {
	const examplesMax = 10
	fmt.Fprintf(w, "Examined %s of %s in Redis. Nothing was changed.\n\n", thousands(r.Survey.Examined), text.Count(r.Survey.Keys, "key"))
	results := table{head: []string{"TEMPLATE", "TABLE", "KEYS", "COMPARED", "STALE", "NO ROW", "STALE IN"}}
	var examples, skipped []string
	for _, t := range r.Templates {
		stale := "-"
		if t.Compared > 0 {
			stale = thousands(t.Stale)
		}
		results.add(t.Template, t.Table, thousands(t.Keys), thousands(t.Compared), stale, thousands(t.NoRow), staleColumns(t))
		for _, example := range t.Examples {
			examples = append(examples, exampleText(example))
		}
		skipped = append(skipped, notCompared(t)...)
	}
	if len(r.Templates) == 0 {
		fmt.Fprintf(w, "No key in database %d of Redis seems to cache a row.\n", r.Survey.Database)
	} else {
		results.write(w)
	}
	writeSection(w, "For example:", examples[:min(len(examples), examplesMax)])
	writeSection(w, "Not compared:", append(skipped, notLookedAt(r.Survey)...))
	notes := slices.Concat(r.Notes, r.Survey.Notes)
	if r.Sampled {
		notes = append(notes, "This is a sample, so further keys may be stale. --all compares every key.")
	}
	if r.Compared > 0 && r.Stale+r.NoRow == 0 {
		notes = append(notes, "No stale key was found among "+text.Count(r.Compared, "compared key")+".")
	}
	for _, note := range notes {
		fmt.Fprintf(w, "\n%s\n", plain(note))
	}
}

func writeSection(w io.Writer, title string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(w, "\n%s\n", title)
	}
	for _, line := range lines {
		fmt.Fprintf(w, "  %s\n", plain(line))
	}
}

// byCount returns the keys of a map, those with the largest counts first.
func byCount(counts map[string]uint64) []string {
	return slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b)) })
}

func staleColumns(t staleness.Template) string {
	var counted []string
	for _, column := range byCount(t.Columns) {
		counted = append(counted, fmt.Sprintf("%s (%s)", column, thousands(t.Columns[column])))
	}
	return text.List(counted)
}

func exampleText(x staleness.Example) string {
	switch {
	case x.Column == "":
		return x.Key + " has no row"
	case x.Redis == nil:
		return x.Key + " differs in " + x.Column
	}
	return fmt.Sprintf("%s differs in %s: Redis has %q, and MySQL has %q", x.Key, x.Column, *x.Redis, *x.MySQL)
}

func notCompared(t staleness.Template) (lines []string) {
	for _, why := range byCount(t.NotCompared) {
		lines = append(lines, keysLine(t.Template, t.NotCompared[why], why))
	}
	if t.NoRow > 0 && !t.Readable {
		lines = append(lines, keysLine(t.Template, t.NoRow, "a key without a row, which is stale unless its value says that there is none"))
	}
	if len(t.LeftOut) > 0 {
		lines = append(lines, t.Template+": the members "+text.List(t.LeftOut))
	}
	if len(t.NeedZone) > 0 {
		lines = append(lines, t.Template+": the times in "+text.List(t.NeedZone)+" differ as a time zone would explain; name your application's --zone")
	}
	return lines
}

// notLookedAt describes the keys that have no line in the table of results.
func notLookedAt(s api.Survey) (lines []string) {
	for _, t := range s.Templates {
		var line string
		switch {
		case t.Holds == api.HoldsUnknown: // they are among the uncovered keys
		case t.Database != s.Database:
			line = keysLine(t.Template, t.Keys, fmt.Sprintf("in database %d; to compare them, end the address of Redis with /%[1]d", t.Database))
		case t.Prefix:
			line = keysLine(t.Example, t.Keys, "results of queries of "+t.Table)
		case t.Caution != "":
			line = keysLine(t.Template, t.Keys, "probably no cache")
		}
		if line != "" && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	for _, keys := range s.Uncovered {
		if keys.Reason != api.UncoveredNoRow {
			lines = append(lines, keysLine(keys.Form, keys.Keys, explain.Uncovered(s, keys)))
		}
	}
	return lines
}

func keysLine(form string, keys uint64, remark string) string {
	return fmt.Sprintf("%s (%s): %s", form, text.Count(keys, "key"), remark)
}
