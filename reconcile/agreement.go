package reconcile

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Times after an event at which its key is checked.
var agreementWindows = [...]time.Duration{10 * time.Second, time.Minute, 5 * time.Minute}

const (
	watchedMax      = 8_192 // events whose keys must still be checked
	agreementLook   = 5 * time.Second
	samplesMax      = 500
	unknownRowBytes = 1 << 20 // is assumed for a cache until some of its rows have been read
	movingMax       = 3       // checks of a row that keeps changing, a second apart, before it is ignored
)

// Agreement has the number of keys that were checked a certain time after their events were accepted, and how many of
// them had the value of their row.
type Agreement struct {
	Mapping        string
	Within         time.Duration
	Looked, Agreed uint64
}

// agreement measures how soon caches agree with their tables. It keeps a random sample of the events whose delivery
// begins, and checks the key of each when a window ends. A key that is right once is not checked again. If a delivery
// only begins after the end of a window, it has missed that window, for whatever reason: paused or blocked deliveries
// are counted when they continue.
type agreement struct {
	perSecond int
	windows   [len(agreementWindows)]time.Duration

	mu      sync.Mutex
	share   float64 // probability with which an event is kept
	offered int     // in this second
	kept    int     // in this second
	watched []watched
	counts  map[string]*[len(agreementWindows)]agreed
}

type agreed struct{ looked, agreed uint64 }

// watched is one event whose key must still be checked.
type watched struct {
	ref      fsm.RowRef
	token    uint64
	accepted uint64 // cluster time
	window   int    // index of the window that ends next
	moving   int    // checks during which the row was changing
}

func newAgreement(perSecond int) *agreement {
	return &agreement{perSecond: perSecond, windows: agreementWindows, share: 1, counts: map[string]*[len(agreementWindows)]agreed{}}
}

// Offer records events whose delivery begins. It takes little time, and may be called from any goroutine.
func (t *Task) Offer(events []fsm.Event) {
	a, now := t.agreement, t.Log.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range events {
		if e.Attempts > 0 || e.Reconciliation != 0 || e.Drop {
			continue // it was offered before, or repairs a difference
		}
		a.offered++
		if a.kept >= a.perSecond || len(a.watched) >= watchedMax || a.share < 1 && rand.Float64() >= a.share {
			continue
		}
		a.kept++
		x := watched{ref: fsm.RowRef{Mapping: e.Mapping, PK: e.PK}, token: e.Token, accepted: e.EnqueuedAt}
		for x.window < len(a.windows) && x.due(a.windows) <= now {
			a.count(x, false)
			x.window++
		}
		if x.window < len(a.windows) {
			a.watched = append(a.watched, x)
		}
	}
}

func (x watched) due(windows [len(agreementWindows)]time.Duration) uint64 {
	return x.accepted + uint64(windows[x.window].Milliseconds())
}

func (a *agreement) count(x watched, agrees bool) {
	counts := a.counts[x.ref.Mapping]
	if counts == nil {
		counts = new([len(agreementWindows)]agreed)
		a.counts[x.ref.Mapping] = counts
	}
	last := x.window
	if agrees {
		last = len(counts) - 1 // a key that agrees now also agrees after a longer time
	}
	for i := x.window; i <= last; i++ {
		counts[i].looked++
		if agrees {
			counts[i].agreed++
		}
	}
}

// Agreement returns the counts since this task began to run, by mapping and window.
func (t *Task) Agreement() []Agreement {
	a := t.agreement
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []Agreement
	for name, counts := range a.counts {
		for i, c := range counts {
			out = append(out, Agreement{Mapping: name, Within: a.windows[i], Looked: c.looked, Agreed: c.agreed})
		}
	}
	return out
}

// begin calculates the next second's share from the number of events in this one, and returns the events whose window
// has ended.
func (a *agreement) begin(now uint64) (due []watched) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.share = min(1, float64(a.perSecond)/float64(max(a.offered, 1)))
	a.offered, a.kept = 0, 0
	a.watched = slices.DeleteFunc(a.watched, func(x watched) bool {
		if x.due(a.windows) > now {
			return false
		}
		due = append(due, x)
		return true
	})
	return due
}

// watchAgreement checks the keys that are due, once a second.
func (t *Task) watchAgreement(ctx context.Context, every time.Duration) error {
	rowBytes := map[string]int{} // by mapping
	leader.Every(ctx, every, nil, func(ctx context.Context) {
		byMapping := map[string][]watched{}
		for _, x := range t.agreement.begin(t.Log.Now()) {
			byMapping[x.ref.Mapping] = append(byMapping[x.ref.Mapping], x)
		}
		for name, due := range byMapping {
			// The sample gets smaller if the rows are large, because each is read twice, and its keys once.
			for read := 0; len(due) > 0 && read < mysql.ReadBytesAim; {
				n := min(len(due), compare.RowsAtOnce(cmp.Or(rowBytes[name], unknownRowBytes), 1))
				bytes, judged := t.judgeAgreement(ctx, name, due[:n])
				if !judged {
					break
				}
				rowBytes[name] = bytes/n + 1
				read += bytes
				due = due[n:]
			}
		}
	})
	return nil
}

// judgeAgreement checks the keys of one mapping, and returns the size of their rows. If MySQL or Redis cannot be read, nothing is counted.
func (t *Task) judgeAgreement(ctx context.Context, name string, due []watched) (bytes int, judged bool) {
	ctx, cancel := context.WithTimeout(ctx, agreementLook)
	defer cancel()
	var record fsm.Mapping
	t.Log.View(func(s *fsm.State) { record, _ = s.Mapping(name) })
	comparer := t.valueComparer(record)
	if comparer == nil {
		return 0, false
	}
	var suspects []*compare.Suspect
	var rows []watched
	for _, x := range due {
		if key, err := mapping.DecodeKey(x.ref.PK); err == nil {
			suspects, rows = append(suspects, &compare.Suspect{Tuple: key, Ref: x.ref}), append(rows, x)
		}
	}
	seen, err := comparer.Reread(ctx, suspects)
	if err != nil {
		return 0, false
	}
	newer := make([]bool, len(rows))
	t.Log.View(func(s *fsm.State) {
		for i, x := range rows {
			e, pending := s.Event(x.ref)
			newer[i] = pending && e.Token > x.token || s.RowPrepared(x.ref)
		}
	})
	a := t.agreement
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, x := range rows {
		agrees := seen[i].Agrees()
		a.settle(x, agrees, newer[i] || seen[i].MayBeOutdated())
		if !agrees && !newer[i] {
			t.spots.suspectChange(name, suspects[i].Tuple)
		}
		if seen[i].Row != nil {
			bytes += seen[i].Row.Bytes()
		}
	}
	return bytes, true
}

// settle counts a check. If the row is changing, a later change may be the reason for a difference, so the key is
// checked again.
func (a *agreement) settle(x watched, agrees, moving bool) {
	switch {
	case agrees:
		a.count(x, true)
	case moving && x.moving < movingMax:
		x.moving++
		a.watched = append(a.watched, x)
	case moving: // a later change: nothing is known about this one
	default:
		a.count(x, false)
		if x.window++; x.window < len(a.windows) {
			x.moving = 0
			a.watched = append(a.watched, x)
		}
	}
}
