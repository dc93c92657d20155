package health

import (
	"bytes"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/watermark"
)

// freshness returns the freshness of all caches, by target. It leaves out the idle caches of a restored copy.
func (t *Task) freshness(v view) map[string][]watermark.Freshness {
	byTarget := map[string][]watermark.Freshness{}
	v.Mappings("", func(m fsm.Mapping) bool {
		all := t.barriersOf(m)
		if !bytes.Equal(all.columns, m.Columns) {
			all.columns, all.keyTypes = m.Columns, all.spec.KeyTypes(m.Columns)
		}

		cache := watermark.Freshness{Cache: m.Name, Revision: m.Revision, Spec: all.spec, KeyTypes: all.keyTypes, AsOf: all.current}
		caches := byTarget[m.Target]
		if !all.idle {
			caches = append(caches, cache)
		}
		byTarget[m.Target] = caches
		return true
	})
	return byTarget
}
