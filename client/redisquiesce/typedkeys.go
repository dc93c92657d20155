package redisquiesce

import (
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/internal/keytemplate"
)

// keyTypesWithin is how long NewTyped waits for the types of the columns, if its keys depend on them.
const keyTypesWithin = 2 * time.Second

// learner takes the templates of the adopted caches that have a watermark, by their patterns.
type learner func(covers map[string][]cover)

// learnKeys asks the cluster how it spells the cache's keys, and whether it removes them. Until the answer is there, a value depends
// on every form of its id, which takes more keys.
func (t *Typed[K, V]) learnKeys() {
	templates := append([]*keytemplate.Template[K, V]{t.keys}, t.dependencies...)
	needsTypes := slices.ContainsFunc(templates, (*keytemplate.Template[K, V]).NeedsTypes)

	answered := make(chan struct{})
	t.withDeclarations(func(caches []declaration) {
		declared := declaredTemplates(caches)
		for _, template := range templates {
			template.Learn(declared)
		}
		t.cache.listingIsLate.Store(false)
		close(answered)
		t.checkKeys(caches)
	})
	if !needsTypes {
		return
	}

	for _, template := range templates {
		t.cache.watcher.teach(learnerOf(template))
	}
	if !t.cache.listingIsLate.Load() {
		select {
		case <-answered:
		case <-time.After(keyTypesWithin):
			t.cache.listingIsLate.Store(true)
		}
	}
}

// learnerOf returns a learner with which a template follows a later adoption, and migrations. The types come with the watermarks, so
// no watermark vouches for a key in a form that the leader has stopped invalidating.
func learnerOf[K comparable, V any](template *keytemplate.Template[K, V]) learner {
	pattern := keytemplate.Pattern(template.Text())
	return func(covers map[string][]cover) {
		var declared []keytemplate.Declared
		for _, c := range covers[pattern] {
			declared = append(declared, keytemplate.Declared{Text: c.template, Types: c.KeyTypes})
		}
		if len(declared) > 0 {
			template.Learn(declared)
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
