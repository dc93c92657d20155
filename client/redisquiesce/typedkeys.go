package redisquiesce

import (
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/internal/keytemplate"
)

// keyTypesWithin is how long NewTyped waits for the types of the columns, if its keys depend on them.
const keyTypesWithin = 2 * time.Second

// learnKeys asks the cluster how it spells the cache's keys, and whether it removes them. Until the answer is there, a value depends
// on every form of its id, which takes more keys.
func (t *Typed[K, V]) learnKeys() {
	templates := append([]*keytemplate.Template[K, V]{t.keys}, t.dependencies...)
	answered := make(chan struct{})
	markAnswered := sync.OnceFunc(func() { close(answered) })

	var learn func(caches []declaration)
	learn = func(caches []declaration) {
		defer t.checkKeys(caches)
		defer markAnswered()
		t.cache.listingIsLate.Store(false)

		// A service often starts before its keys are adopted. With DependsOn, its own keys may never be.
		declared := declaredTemplates(caches)
		var isIncomplete bool
		for i, template := range templates {
			isOptional := i == 0 && len(t.dependencies) > 0
			isDeclared := template.Learn(declared)
			isIncomplete = isIncomplete || (template.NeedsTypes() && !isDeclared && !isOptional)
		}
		if isIncomplete {
			time.AfterFunc(askAgainAfter, func() { t.withDeclarations(learn) })
		}
	}
	t.withDeclarations(learn)

	if slices.ContainsFunc(templates, (*keytemplate.Template[K, V]).NeedsTypes) && !t.cache.listingIsLate.Load() {
		select {
		case <-answered:
		case <-time.After(keyTypesWithin):
			t.cache.listingIsLate.Store(true)
		}
	}
}

func declaredTemplates(caches []declaration) (all []keytemplate.Declared) {
	for _, d := range caches {
		for _, text := range d.templates {
			all = append(all, keytemplate.Declared{Text: text, Types: d.keyTypes})
		}
	}
	return all
}
