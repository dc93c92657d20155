package rediscache

import (
	"time"
)

// keptMax is how long after its Begin a batch may serve as the next one. It shortens that one's deadline by as much.
const keptMax = 250 * time.Millisecond

// keep offers the part of a closed batch to the next BeginInEpoch, which saves a round trip for each batch of a steady flow.
// An earlier Begin is as safe as a later one: it only makes the server refuse more writes. keep reports whether the part
// was kept.
func (t *Target) keep(p *part) bool {
	return p.settledSole && p.fresh() && t.kept.CompareAndSwap(nil, p)
}

// takeKept returns a kept part that can be used with a layout, or nil.
func (t *Target) takeKept(l *layout, lastToken uint64) *part {
	p := t.kept.Swap(nil)
	if p == nil {
		return nil
	}
	if id, _ := t.epochs.present(); p.fresh() && p.layout == l && p.epoch.id == id && lastToken > 0 {
		p.epoch.lastToken = t.epochs.raise(lastToken)
		p.settledSole = false
		p.backdated = 0
		return p
	}
	p.close()
	return nil
}

func (p *part) fresh() bool {
	return p.over == nil && time.Since(p.began) < min(keptMax, p.target.config.Deadline/10)
}
