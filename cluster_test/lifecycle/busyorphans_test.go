package lifecycle

import (
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/bystanders"
)

// G12. Other programs' data lies among the keys of each template that an adopted busy table can get.

func (b *busyTable) plant() {
	if !b.adopted {
		return
	}
	for _, column := range keyColumns {
		template := bystanders.Template{Text: b.keyOf(column, "{"+column+"}"), Numeric: column != "slug"}
		if err := b.bystanders.Plant(b.t.Context(), template); err != nil {
			b.t.Fatal(err)
		}
	}
}

func (b *busyTable) checkBystanders(missedChanges bool) {
	if lost := b.bystanders.Lost(b.t.Context(), missedChanges); len(lost) > 0 {
		add(&randomTotal.LostKeys, len(lost))
		b.t.Errorf("these keys existed only in Redis, and are gone: %q\n  events: %q", lost, b.events)
	}
}

// answer plays an operator who knows the planted keys. The keys by slug of deleted rows wait together with those.
func (b *busyTable) answer(cache api.Cache) {
	if b.declaresKeep && !b.declared.keep {
		d := b.declared
		d.keep = true
		b.declare(d)
		return
	}

	command := cache.Next
	if !b.declaresKeep {
		command = strings.Replace(command, "approve", "keep", 1)
		for _, key := range b.keys() {
			if strings.HasPrefix(key, b.keyOf("slug", "")) && !bystanders.Is(key) {
				b.redis.Do("DEL", key)
			}
		}
	}

	b.note(command)
	if out, code := b.shell(b.t, command); code != 0 { // a newer repair may have replaced this one
		b.t.Logf("$ %s\n%s", command, out)
	}
}
