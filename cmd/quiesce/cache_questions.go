package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// canAsk reports whether a person can see a question and answer it, and has not passed --yes. A script is never asked what it need not know.
func (c *cli) canAsk(yes bool) bool { return !yes && isTerminal(os.Stdin) && isTerminal(c.out) }

// askQuestions shows the plan of cache add before anything is changed, if there is something to ask about it.
func (a *addition) askQuestions() error {
	if a.addsPrefix() {
		a.describeOnce()
		if err := a.confirm("Remove all of these keys at each change?", a.asked.yes); err != nil {
			return err
		}
	}
	if !a.canAsk(a.asked.yes) {
		return nil
	}

	if len(a.plan.ChangedColumns) > 0 {
		a.describeOnce()
		if err := a.confirm("Can the readers of "+a.name+" take these values?", false); err != nil {
			return err
		}
	}
	if a.plan.AsksOwnership {
		a.describeOnce()
		a.askForOwnership()
	}
	return nil
}

func (a *addition) describeOnce() {
	if !a.isDescribed {
		a.describe()
	}
	a.isDescribed = true
}

// askForOwnership asks whether an adopted cache owns its keys. Only a clear yes counts, because it allows deletions. The cluster keeps
// the answer for as long as the cache gets no further template.
func (a *addition) askForOwnership() {
	isConstant := func(template string) bool {
		return len(mapping.TemplateColumns(template, a.spec.UsedKeyColumns())) == 0
	}
	keys := strings.Join(slices.DeleteFunc(slices.Clone(a.spec.Templates()), isConstant), " and ")
	if len(a.spec.Keep) > 0 {
		keys += ", except those under keep,"
	}

	fmt.Fprintf(a.out, "\nIf a key of %s has no row, Quiesce cannot tell a stale value from a counter, a draft or a guest's cart.", a.name)
	question := "Is every key " + plain(keys) + " a cached row, which may be deleted without asking you?"
	a.spec.OwnsPrefix = a.confirm(question, false) == nil

	switch {
	case !a.spec.OwnsPrefix:
		a.step("no row", "a repair will ask about such keys; quiesce cache add %s --owns-prefix changes that", a.name)
	case a.entry != nil:
		a.step("no row", "such keys will be deleted; for your other clusters, write owns_prefix: true into the file")
	default:
		a.step("no row", "such keys will be deleted; quiesce cache add %s --owns-prefix=false changes that", a.name)
	}
}

// askQuestions lets a person say what a pipeline cannot know: which form the keys have after a migration, and whose they are.
func (p *filePlan) askQuestions() {
	for _, change := range p.changes {
		a := change.cache
		if a == nil {
			continue
		}
		if a.plan.AsksKeyForm && !p.asked.yes && isTerminal(os.Stdin) {
			a.asked.confirmKeyForm = p.confirm("Does your application use the new form of the keys of "+a.name+"?", false) == nil
		}
		if a.plan.AsksOwnership && p.canAsk(p.asked.yes) {
			a.askForOwnership()
		}
	}
}
