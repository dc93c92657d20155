package redisquiesce

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/internal/keytemplate"
)

const (
	// keyTypesWithin is how long NewTyped waits for the types of the columns, if its keys depend on them.
	keyTypesWithin = 2 * time.Second

	// keyTypesEvery is how often a Cache asks for these types again, because a migration may change them.
	keyTypesEvery = 30 * time.Second
)

// learner takes the cluster's caches, and reports whether they include all that it needs.
type learner func(caches []declaration) (isComplete bool)

// learnKeys asks the cluster how it spells the cache's keys, and whether it removes them. Until the answer is there, a value depends
// on every form of its id, which takes more keys.
func (t *Typed[K, V]) learnKeys() {
	templates := append([]*keytemplate.Template[K, V]{t.keys}, t.dependencies...)
	learn := func(caches []declaration) bool {
		// With DependsOn, the cache's own keys need not be adopted.
		declared := declaredTemplates(caches)
		isComplete := t.keys.Learn(declared) || len(t.dependencies) > 0
		for _, dependency := range t.dependencies {
			isComplete = dependency.Learn(declared) && isComplete
		}
		return isComplete
	}

	answered := make(chan struct{})
	t.withDeclarations(func(caches []declaration) {
		learn(caches)
		t.cache.listingIsLate.Store(false)
		close(answered)
		t.checkKeys(caches)
	})
	if !slices.ContainsFunc(templates, (*keytemplate.Template[K, V]).NeedsTypes) {
		return
	}

	t.cache.keepLearning(learn)
	if !t.cache.listingIsLate.Load() {
		select {
		case <-answered:
		case <-time.After(keyTypesWithin):
			t.cache.listingIsLate.Store(true)
		}
	}
}

// keepLearning passes the cluster's caches to a learner again and again. All learners of a Cache share one request.
func (c *Cache) keepLearning(learn learner) {
	c.mu.Lock()
	c.learners = append(c.learners, learn)
	isFirst := len(c.learners) == 1
	c.mu.Unlock()
	if !isFirst {
		return
	}

	// The pauses are short at first, because a service often starts before its keys are adopted, or right after its migration.
	c.inBackground(func(ctx context.Context) {
		for wait := askAgainAfter; pause(ctx, wait) == nil; {
			caches, err := listDeclarations(ctx, c.app.Client())
			if err != nil { // the first request has logged a lasting cause
				continue
			}

			c.mu.Lock()
			learners := slices.Clone(c.learners)
			c.mu.Unlock()

			wait = min(2*wait, keyTypesEvery)
			for _, learn := range learners {
				if !learn(caches) {
					wait = askAgainAfter
				}
			}
		}
	})
}

func declaredTemplates(caches []declaration) (all []keytemplate.Declared) {
	for _, d := range caches {
		for _, text := range d.templates {
			all = append(all, keytemplate.Declared{Text: text, Types: d.keyTypes})
		}
	}
	return all
}
