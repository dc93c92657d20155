package outbox

import (
	"context"
	"slices"
)

var faultPrefixPending = fault{blame: blameNobody, class: ClassTargetBusy, detail: "the keys with the cache's prefix are still being removed"}

// clearPrefixes has the keys with the mapping's prefixes removed. The events do not settle before that has ended.
//
// A removal that needs a scan outlasts the delivery, and newer changes may arrive all the time. So each event is judged by the
// last removal that has ended. An event from before its beginning settles. One into which a newer change was merged stays
// pending, but only for the changes since that beginning.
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
	if d.run.parts.ClearPrefixes(ctx, spec.Target, spec.Prefixes, token) {
		return
	}

	var clearedToken uint64
	clearedToken, d.clearedAtMs = d.run.parts.ClearedPrefixes(spec.Target, spec.Prefixes)
	for i := range d.items {
		if settles(d.items[i]) && d.items[i].event.Token > clearedToken {
			d.items[i].fail(&faultPrefixPending)
		}
	}
}
