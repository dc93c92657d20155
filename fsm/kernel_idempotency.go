package fsm

import (
	"cmp"
	"slices"
)

// Key is an idempotency key: a request that is sent again with the same key returns the stored result.
//
// Each caller has its own keys. A key with a client and a number also carries the lowest number whose result the client
// has not seen; results below it are deleted. A free-form key has no client, and its result is kept for KeyWindowMs.
type Key struct {
	ID          string // of a free-form key; the id of any other key is its client and number
	Fingerprint uint64 // of the request; a different request with the same key is refused
	Client      string // empty for a free-form key
	Seq         uint64
	Acked       uint64 // the client has seen all results below this number
	Ops         uint64 // number of ops of the joined request that begins with this op; 0 if the key is for one op
}

// Joined returns the number of ops, from this one on, that belong to one request.
func (o Op) Joined() int {
	if o.Key == nil {
		return 1
	}
	return int(max(1, o.Key.Ops))
}

// Omitted takes the place of an operation that was refused before its joined request was logged, so that the results
// keep their positions. A retry returns the same refusal, even if the operation would now be accepted.
type Omitted struct{}

func (Omitted) kind() Kind { return kindOmitted }

func (Omitted) apply(*kernel) Result {
	return refuse(CodeNotApplied, "the first attempt of this request was refused")
}

// row returns the key of the stored result. Results of one client stand together, in the order of their numbers. client
// is empty for a free-form key.
func (k Key) row(by Caller) (row, client string) {
	b := append(by.scope(make([]byte, 0, 2*seqDigits+2+len(k.Client)+len(k.ID))), 0)
	if k.Client == "" {
		return string(append(append(b, 0), k.ID...)), ""
	}
	b = append(append(b, k.Client...), 0)
	row = string(appendHex(b, k.Seq, seqDigits))
	return row, row[:len(b)-1]
}

const seqDigits = 16

type storedResult struct {
	_           struct{} `cbor:",toarray"`
	Fingerprint uint64
	Order       uint64 // position in ages
	Until       uint64 // cluster time, milliseconds
	Client      string // of Key.row()
	Seq         uint64
	Result      Result // with Joined for a joined request
}

func (v storedResult) len() int { return max(1, len(v.Result.Joined)) }

// replay copies the stored results of a request that was applied before. It returns false if there are none.
func (k *kernel) replay(key *Key, row string, results []Result) bool {
	old, ok := k.stored.get(row)
	switch {
	case !ok:
		return false
	case old.Fingerprint != key.Fingerprint || old.len() != len(results):
		r := refuse(CodeKeyReused, "this idempotency key was used for another request")
		r.Index = k.counters.Revision
		fill(results, r)
	case len(results) == 1:
		results[0] = old.Result
	default:
		copy(results, old.Result.Joined)
	}
	return true
}

// HasResult reports whether the result of a caller's request with this key is stored.
func (k *kernel) HasResult(key Key, by Caller) bool {
	row, _ := key.row(by)
	return k.stored.has(row)
}

func fill(results []Result, r Result) {
	for i := range results {
		results[i] = r
	}
}

// acknowledged is the number below which a client has seen all its results. A delayed copy of an older request must not
// run again.
type acknowledged struct {
	_     struct{} `cbor:",toarray"`
	Below uint64
	Until uint64 // cluster time until which the row is kept
}

// Acknowledgements are stored in steps, so that most requests do not change the client's row.
const (
	ackStep   = 16
	ackLazyMs = 1_000 // and the end of its window at most once in this time
)

// acknowledge deletes the results that the client has seen. It refuses a request whose result was seen, and one too
// many without acknowledgement.
func (k *kernel) acknowledge(key *Key, client string) Result {
	n := int(max(1, key.Ops))
	if client == "" {
		return Result{}
	}
	seen, known := k.acked.get(client)
	if key.Seq < seen.Below {
		return refuse(CodeKeyAcknowledged, "the client has acknowledged the result of this request, so it cannot be repeated")
	}
	if !known {
		if k.acked.len() >= k.capacity.keys {
			return refuse(CodeKeysOutstanding, "the cluster has its maximum of clients with idempotency keys")
		}
		if r := k.roomFor(quotaClients, 1, k.capacity.keys); r.Refused() {
			return r
		}
	}
	below := seen.Below
	if key.Acked >= below+ackStep || key.Acked > below && k.outstanding[client]+n > KeyOutstandingMax {
		below = key.Acked
		k.forgetBelow(client, below)
	}
	if k.outstanding[client]+n > KeyOutstandingMax {
		return refuse(CodeKeysOutstanding, "the client has too many unacknowledged requests")
	}
	if !known {
		k.setTimer(timer{due: k.counters.Now + KeyWindowMs, what: timerAcked, key: client})
	}
	if until := k.counters.Now + KeyWindowMs; below > seen.Below || until >= seen.Until+ackLazyMs {
		k.acked.set(client, acknowledged{Below: below, Until: until})
		if !known {
			k.take(scopeToken(client), quotaClients, 1)
		}
	}
	return Result{}
}

func (k *kernel) forgetBelow(client string, seq uint64) {
	var seen []string
	k.stored.ascend(client+"\x00", func(key string, v storedResult) bool {
		if v.Client != client || v.Seq >= seq {
			return false
		}
		seen = append(seen, key)
		return true
	})
	for _, key := range seen {
		k.forget(key)
	}
}

// ackedDue deletes the row of a client that has sent nothing for a window. For an active client it sets the next timer:
// one timer per request would leave thousands behind.
func (k *kernel) ackedDue(client string, due uint64) {
	seen, ok := k.acked.get(client)
	switch {
	case !ok:
	case seen.Until > due:
		k.setTimer(timer{due: seen.Until, what: timerAcked, key: client})
	default:
		k.acked.delete(client)
		k.take(scopeToken(client), quotaClients, -1)
	}
}

// store keeps the results of a request in one row. The oldest results are deleted to stay within the limit.
func (k *kernel) store(key *Key, row, client string, results []Result) {
	k.roomForResults(len(results))
	for k.kept+len(results) > k.capacity.keys && k.ages.len() > 0 {
		oldest, _ := k.ages.oldest()
		k.forget(oldest)
	}
	k.counters.Stored++
	v := storedResult{Fingerprint: key.Fingerprint, Order: k.counters.Stored, Until: k.counters.Now + KeyWindowMs, Client: client, Result: results[0]}
	if len(results) > 1 {
		v.Result = Result{Joined: slices.Clone(results)}
	}
	if client != "" {
		v.Seq = key.Seq
	}
	k.stored.set(row, v)
	k.indexStored(row, v)
	k.countStored(row, v)
	if !k.timesOldest {
		k.timeOldest()
	}
}

func (k *kernel) indexStored(key string, v storedResult) {
	k.kept += v.len()
	if v.Client != "" {
		k.outstanding[v.Client] += v.len()
	}
	k.ages.add(v.Order, key)
}

func (k *kernel) forget(key string) {
	v, ok := k.stored.delete(key)
	if !ok {
		return
	}
	k.ages.remove(v.Order)
	k.uncountStored(key, v)
	k.kept -= v.len()
	if v.Client == "" {
		return
	}
	if k.outstanding[v.Client] -= v.len(); k.outstanding[v.Client] == 0 {
		delete(k.outstanding, v.Client)
	}
}

// Results expire in the order in which they were stored, so one timer is enough: that of the oldest result. If that
// result is gone when the timer fires, the next timer is for the result that is the oldest then, which cannot have
// expired earlier.
func storedTimer(v storedResult) timer { return timer{due: v.Until, what: timerStored, id: v.Order} }

func (k *kernel) storedDue(order, due uint64) {
	if key, ok := k.ages.get(order); ok {
		if v, _ := k.stored.get(key); v.Until == due {
			k.forget(key)
		}
	}
	k.timeOldest()
}

func (k *kernel) timeOldest() {
	key, ok := k.ages.oldest()
	if ok {
		v, _ := k.stored.get(key)
		k.setTimer(storedTimer(v))
	}
	k.timesOldest = ok
}

// onlyStored reports whether all changes concern stored results. A refusal may store its result, but change nothing
// else.
func onlyStored(changes []Change) bool {
	for _, c := range changes {
		if c.Table != "stored" && c.Table != "acked" {
			return false
		}
	}
	return true
}

// KeyWindow describes the stored results for operators.
type KeyWindow struct {
	Count    int
	OldestMs uint64 // age of the oldest result in cluster time
}

// KeyWindow returns the number of stored results and the age of the oldest.
func (k *kernel) KeyWindow() KeyWindow {
	w := KeyWindow{Count: k.kept}
	if key, ok := k.ages.oldest(); ok {
		v, _ := k.stored.get(key)
		w.OldestMs = k.counters.Now + KeyWindowMs - v.Until
	}
	return w
}

// ages lists the stored results in the order in which they were stored. It is derived. Results are appended, and most
// are deleted near the beginning, so a list is faster than a tree.
type ages struct {
	list []age // rising order; the first entry exists, later ones may be deleted
	live int
}

type age struct {
	order uint64
	key   string // empty if deleted
}

const agesSlack = 1_024 // entries of deleted results that are allowed, besides one for each existing result

func (a *ages) len() int { return a.live }

// add appends a result. order must be higher than all before it, except in Restore, which sorts afterwards.
func (a *ages) add(order uint64, key string) {
	a.list = append(a.list, age{order, key})
	a.live++
}

func (a *ages) sort() {
	slices.SortFunc(a.list, func(x, y age) int { return cmp.Compare(x.order, y.order) })
}

func (a *ages) at(order uint64) (int, bool) {
	return slices.BinarySearchFunc(a.list, order, func(x age, order uint64) int { return cmp.Compare(x.order, order) })
}

func (a *ages) get(order uint64) (key string, ok bool) {
	if i, found := a.at(order); found {
		key = a.list[i].key
	}
	return key, key != ""
}

func (a *ages) remove(order uint64) {
	i, found := a.at(order)
	if !found || a.list[i].key == "" {
		return
	}
	a.list[i].key = ""
	a.live--
	gone := 0
	for gone < len(a.list) && a.list[gone].key == "" {
		gone++
	}
	a.list = a.list[gone:] // append copies the rest when the array is full
	if len(a.list) > 2*a.live+agesSlack {
		a.list = slices.DeleteFunc(a.list, func(x age) bool { return x.key == "" })
	}
}

func (a *ages) oldest() (key string, ok bool) {
	if a.live == 0 {
		return "", false
	}
	return a.list[0].key, true
}
