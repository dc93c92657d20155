package survey

import (
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
)

// anyForm stands for the keys that no other line has.
const anyForm = "*"

const formsMax = 50_000

func (c *check) countOther(key string) {
	form := c.inventory.FormOf(key)
	if c.byForm[form] == 0 && len(c.byForm) >= formsMax {
		form = ""
	}
	c.byForm[form]++
}

// others returns a line for all keys that no compared template has, so that the lines of a report add up to the keys of Redis.
func (c *check) others() (lines []Others) {
	s := c.inventory.Survey
	add := func(form string, keys uint64, why string) {
		if keys > 0 {
			lines = append(lines, Others{Form: form, Keys: keys, Why: why})
		}
	}
	addForm := func(form, why string) {
		add(form, c.byForm[form], why)
		delete(c.byForm, form)
	}

	for _, t := range c.templates {
		if t.NoCache {
			add(t.Template, t.result.Keys, "probably no cache")
		}
	}
	for _, t := range s.Templates {
		if t.Database == s.Database && t.Prefix && t.Holds != api.HoldsUnknown {
			addForm(t.Example, "results of queries, as of the table "+t.Table)
		}
	}
	for _, keys := range s.Uncovered {
		if keys.Database == s.Database {
			addForm(keys.Form, explain.Uncovered(s, keys))
		}
	}

	var rare uint64
	for _, keys := range c.byForm {
		rare += keys
	}
	add(anyForm, rare, "of rarer forms, for which no table was found")
	add(anyForm, c.unscanned, "beyond the sample")
	return append(lines, c.elsewhere()...)
}

// elsewhere returns the lines for the other databases of Redis.
func (c *check) elsewhere() (lines []Others) {
	for _, database := range c.databases[1:] {
		why := fmt.Sprintf("in database %d; to compare them, end the address of Redis with /%[1]d", database.Number)
		left := database.Keys
		for _, t := range c.inventory.Survey.Templates {
			line := Others{Form: t.Template, Keys: t.Keys, Why: why}
			if t.Database == database.Number && !t.Prefix && t.Keys > 0 && t.Keys <= left && !slices.Contains(lines, line) {
				lines = append(lines, line)
				left -= t.Keys
			}
		}
		if left > 0 {
			lines = append(lines, Others{Form: anyForm, Keys: left, Why: why})
		}
	}
	return lines
}
