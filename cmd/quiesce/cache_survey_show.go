package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/internal/cache/orphan"
	staleness "github.com/quiescehq/quiesce/internal/cache/survey"
	"github.com/quiescehq/quiesce/internal/util/text"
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
			examples = append(examples, exampleText(example, t.Lists))
		}
		skipped = append(skipped, notCompared(t)...)
	}

	if len(r.Templates)+len(r.Caches) == 0 {
		fmt.Fprintf(w, "No key in database %d of Redis seems to cache a row.\n", r.Survey.Database)
	} else if len(r.Templates) > 0 {
		results.write(w)
	}
	writeSection(w, "For example:", examples[:min(len(examples), examplesMax)])

	var uncovered []string
	for _, others := range r.Others {
		uncovered = append(uncovered, keysLine(others.Form, others.Keys, others.Why))
	}
	if len(r.Caches) == 0 {
		writeSection(w, "Not compared:", append(skipped, uncovered...))
	} else {
		writeSection(w, "Not compared:", skipped)
		writeSection(w, "Not covered by the file:", uncovered)
		writeRisks(w, r.Caches)
	}

	notes := slices.Concat(r.Notes, r.Survey.Notes)
	if r.Sampled {
		notes = append(notes, "This is a sample, so further keys may be stale. --all compares every key.")
	}
	if r.Compared > 0 && r.Stale+r.NoRow == 0 {
		notes = append(notes, "No stale key was found among "+coverage(r)+".")
	}
	for _, note := range notes {
		fmt.Fprintf(w, "\n%s\n", plain(note))
	}
}

// writeRisks prints what the caches of a file would do to keys that may not be stale.
func writeRisks(w io.Writer, caches []staleness.Cache) {
	var atRisk, protected []string
	mayKeep := false
	for _, cache := range caches {
		for _, group := range cache.Groups {
			line := cache.Name + ": " + group.Outlook()
			if group.Class == orphan.Owned {
				atRisk = append(atRisk, line)
			} else {
				protected = append(protected, line)
			}
			mayKeep = mayKeep || group.Class != orphan.Unrelated
		}

		for _, template := range slices.Sorted(maps.Keys(cache.Cautions)) {
			atRisk = append(atRisk, fmt.Sprintf("%s: a key %s is deleted when its row changes or differs. %s", cache.Name, template, cache.Cautions[template]))
		}
		for _, prefix := range byCount(cache.Prefixes) {
			atRisk = append(atRisk, cache.Name+": "+keysLine(prefix+"*", cache.Prefixes[prefix], "each change of the table deletes all of them"))
		}
		if cache.Partial {
			atRisk = append(atRisk, cache.Name+": some keys may have no row; they were not looked up, because no index finds their rows or the table could not be read")
		}
	}

	writeSection(w, "At risk:", atRisk)
	writeSection(w, "Protected:", protected)
	if len(atRisk) == 0 {
		fmt.Fprintln(w, "\nThe file puts none of the examined keys at risk.")
	}
	if mayKeep {
		fmt.Fprintln(w, "\nIf keys without a row are not cached rows, list them under keep, where * stands for any text.")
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

func exampleText(x staleness.Example, isList bool) string {
	switch {
	case x.Column == "" && isList:
		return x.Key + " lists a row that does not exist"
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
	if t.Lists && t.Compared > 0 {
		lines = append(lines, t.Template+": whether a list lacks a row, or has one that no longer belongs to it")
	}
	isBlanked := func(member string) bool { return slices.Contains(t.Blanked, member) }
	if members := slices.DeleteFunc(slices.Clone(t.LeftOut), isBlanked); len(members) > 0 {
		lines = append(lines, t.Template+": the members "+text.List(members))
	}
	if len(t.Blanked) > 0 {
		lines = append(lines, t.Template+": the members "+text.List(t.Blanked)+", which are blank in all examined values")
	}
	if len(t.NeedZone) > 0 {
		lines = append(lines, t.Template+": the times in "+text.List(t.NeedZone)+" differ as a time zone would explain; name your application's --zone")
	}
	return lines
}

// coverage says what the verdict of a survey rests on.
func coverage(r staleness.Report) string {
	compared := r.Compared + r.NoRow
	percent := fmt.Sprint(100 * compared / max(r.Keys, 1))
	if percent == "0" && compared > 0 {
		percent = "less than 1"
	}
	return fmt.Sprintf("%s, which is %s%% of the %s in Redis", text.Count(compared, "compared key"), percent, text.Count(r.Keys, "key"))
}

func keysLine(form string, keys uint64, remark string) string {
	return fmt.Sprintf("%s (%s): %s", form, text.Count(keys, "key"), remark)
}
