package rediscache

import (
	"time"
)

// keptMax is how long after its Begin a batch may serve as the next one. It shortens that one's deadline by as much.
const keptMax = 250 * time.Millisecond

// keptPartsMax is the number of batches that usually run at a time.
const keptPartsMax = 4

// keep offers the part of a closed batch to the next BeginInEpoch, which saves a round trip for each batch of a steady flow.
// An earlier Begin is as safe as a later one: it only makes the server refuse more writes. keep reports whether the part
// was kept.
func (t *redisTarget) keep(p *part) bool {
	if !p.settledSole || !p.fresh() {
		return false
	}
	select {
	case t.kept <- p:
		return true
	default:
		return false
	}
}

// takeKept returns a kept part that can be used with a layout, or nil.
func (t *redisTarget) takeKept(l *layout, lastToken uint64) *part {
	for {
		var p *part
		select {
		case p = <-t.kept:
		default:
			return nil
		}
		if id, _ := t.epochs.present(); p.fresh() && p.layout == l && p.epoch.id == id && lastToken > 0 {
			p.epoch.lastToken = t.epochs.raise(lastToken)
			p.settledSole = false
			p.backdated = 0
			return p
		}
		p.close()
	}
}

func (p *part) fresh() bool {
	return p.over == nil && time.Since(p.began) < min(keptMax, p.target.config.Deadline/10)
}
