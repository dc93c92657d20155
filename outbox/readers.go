package outbox

import (
	"context"
	"slices"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// formsAtOnce limits the values that one read fetches to learn their form.
const formsAtOnce = 250

// keepReadersForms turns the writes of mode write_through_if_present into removals, except where the key has the mapping's own
// form. That includes an absent key, which a reader may fill in any form before the write arrives. The arguments are the results
// of render.
func (d *delivery) keepReadersForms(ctx context.Context, rendered []*item, writes []rediscache.Guarded) error {
	rule := d.rule.mapping
	if rule.Spec().Mode != mapping.WriteIfPresent {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, d.run.cfg.CallTimeout)
	defer cancel()
	examiner := forms.NewExaminer(rule, forms.Rules{})
	for batch := range slices.Chunk(overwritesOf(rendered, writes), formsAtOnce) {
		requests := make([]rediscache.KeyRequest, len(batch))
		for i, o := range batch {
			requests[i] = rediscache.KeyRequest{Key: o.write.Key, Type: rule.Spec().Encoding.Type(), Forever: true}
		}
		held, err := d.rule.target.Read(ctx, requests)
		if err != nil {
			return err
		}

		for i, o := range batch {
			if examiner.IsSharedAndOutdated(held[i]) {
				continue
			}
			if held[i].Type == mapping.TypeNone || examiner.OfReaders(o.item.tuple, o.item.row, held[i]) {
				*o.write = mapping.Write{Key: o.write.Key, Guard: o.write.Guard, Op: mapping.OpDel, Only: rule.Removes()}
			}
		}
	}
	return nil
}

// overwrite is a write that would change the value of a key, instead of removing the key.
type overwrite struct {
	item  *item
	write *mapping.Write
}

func overwritesOf(rendered []*item, writes []rediscache.Guarded) (all []overwrite) {
	for _, it := range rendered {
		for i := range it.keys {
			if writes[i].Write.Op != mapping.OpDel {
				all = append(all, overwrite{item: it, write: &writes[i].Write})
			}
		}
		writes = writes[len(it.keys):]
	}
	return all
}
