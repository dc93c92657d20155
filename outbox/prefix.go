package outbox

import (
	"context"
	"slices"
)

var faultPrefixPending = fault{blame: blameNobody, class: ClassTargetBusy, detail: "the keys with the cache's prefix are still being removed"}

// clearPrefixes has the keys with the mapping's prefixes removed. The events do not settle before that has ended.
func (d *delivery) clearPrefixes(ctx context.Context) {
	spec := d.rule.mapping.Spec()
	settles := func(it item) bool { return it.state == itemApplied || it.state == itemSuperseded }
	if len(spec.Prefixes) == 0 || !slices.ContainsFunc(d.items, settles) {
		return
	}
	var token uint64
	for _, it := range d.items {
		token = max(token, it.event.Token)
	}
	remove := d.run.servers.ClearPrefixes
	if remove != nil && remove(ctx, spec.Target, spec.Prefixes, token) {
		return
	}
	for i := range d.items {
		if settles(d.items[i]) {
			d.items[i].fail(&faultPrefixPending)
		}
	}
}
