package adopt

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A server with lower_case_table_names=1 calls the database Tenant_Acme tenant_acme, while the application goes on writing Acme into
// its keys. Only Redis still has that spelling. So for an adopted cache with {shard} on such a server, the Scout reads the names of
// all keys, and logs each spelling with its shard. It does that again and again for as long as some shard has had no key.

// respellEvery is the shortest time between two such rounds.
const respellEvery = 2 * time.Second

// spellings records how the application capitalizes shard names in its keys, for one revision of a mapping.
type spellings struct {
	round
	isAwaited bool
	shards    uint64    // the mapping's ShardsIndex at the beginning of the last round
	rested    time.Time // from when a change of the shards begins a round

	found map[string]string // in this round: the labels by their spellings with capitals
	seen  map[string]bool   // the labels that keys had, in lower case

	complete bool   // a round has had every key
	doubt    string // about a spelling that the state does not have
}

// readShardNames takes keys for as long as the spelling of a shard may be unknown.
func (w *watch) readShardNames(ctx context.Context) []keyscan.Reader {
	x, m := &w.spellings, w.record
	if !m.Sharded() || m.Captured == "" || w.rule.NeedsRow() || w.rule.ShardPart() < 0 {
		x.round = round{}
		return nil
	}

	shardsChanged := x.shards != m.ShardsIndex
	if shardsChanged && time.Now().After(x.rested) {
		x.due, x.isAwaited = time.Time{}, true // a round that is on hurries too
	}
	if x.beginIfDue() {
		x.isAwaited = shardsChanged || !x.complete
		w.beginShardNames(ctx)
	}
	return w.during(&x.round, rateFor(x.isAwaited), w.noteShardNames)
}

func (w *watch) beginShardNames(ctx context.Context) {
	x := &w.spellings
	x.shards, x.found = w.record.ShardsIndex, map[string]string{}
	if x.seen == nil {
		x.seen = map[string]bool{}
	}

	switch matters, err := w.Rows.Servers.KeepLowerCase(ctx, w.rule.Spec()); {
	case err != nil:
		x.rested = time.Now().Add(respellEvery)
		x.round = round{due: x.rested}
	case !matters:
		x.end(rescoutEvery)
		w.show(func(found *findings) { found.shardDoubt = "" })
	case !x.complete:
		w.show(func(found *findings) {
			found.shardDoubt = "the leader is still looking how the keys spell the names of the shards"
		})
	}
}

func (w *watch) noteShardNames(ctx context.Context, batch keyscan.Batch, isComplete bool) {
	x, err := &w.spellings, batch.Err
	known := len(x.found)
	x.note(w.rule, batch.Keys)
	if err == nil && len(x.found) == known && !isComplete {
		return
	}

	byLabel := w.shardsByLabel(w.record.Name, w.rule.Spec())
	if err == nil {
		err = w.logSpellings(ctx, byLabel)
	}
	x.complete = x.complete || (isComplete && err == nil)
	if x.complete && err == nil {
		if doubt := w.doubtOnShards(); doubt != "" || isComplete {
			x.doubt = doubt
		}
		w.show(func(found *findings) { found.shardDoubt = x.doubt })
	}
	if err == nil && !isComplete {
		return
	}

	rest := max(respellEvery, 50*costOf(batch.Pass))
	x.rested = x.began.Add(rest)
	mayBeSpelled := func(label string) bool { return !x.seen[label] && strings.ToUpper(label) != label }
	if err == nil && x.doubt == "" && !slices.ContainsFunc(slices.Collect(maps.Keys(byLabel)), mayBeSpelled) {
		rest = max(rest, rescoutEvery)
	}
	x.end(rest)
}

// note adds the spellings that some keys have.
func (x *spellings) note(rule *mapping.Mapping, keys []string) {
	for _, key := range keys {
		tuple, fits := rule.Parse(key)
		if !fits || tuple[rule.ShardPart()] == mapping.NoValue {
			continue
		}
		spelling := tuple[rule.ShardPart()]
		label := strings.ToLower(spelling)
		x.seen[label] = true
		if spelling != label {
			x.found[spelling] = label
		}
	}
}

func (s *Scout) shardsByLabel(name string, spec mapping.Spec) map[string][]fsm.Shard {
	var all []fsm.Shard
	s.Log.View(func(state *fsm.State) { all = state.Shards(name) })
	byLabel := map[string][]fsm.Shard{}
	for _, x := range all {
		label, _ := spec.ShardOf(x.Source, shard.NameOf(x))
		byLabel[label] = append(byLabel[label], x)
	}
	return byLabel
}

// logSpellings gives each shard the spelling that was found, unless it has one.
func (w *watch) logSpellings(ctx context.Context, byLabel map[string][]fsm.Shard) error {
	m := w.record
	var spelled []fsm.Shard
	for spelling, label := range w.spellings.found {
		for i := range byLabel[label] {
			if x := &byLabel[label][i]; x.Spelling == "" {
				x.Spelling = spelling
				spelled = append(spelled, *x)
			}
		}
	}

	for some := range slices.Chunk(spelled, fsm.ShardChangesMax) {
		if _, err := leader.Propose(ctx, w.Log, proposeWithin, fsm.ObserveShards{Mapping: m.Name, Revision: m.Revision, Spelled: some}); err != nil {
			return err
		}
	}
	return nil
}

// doubtOnShards returns a sentence on a spelling that was found beside the one that the state has, or "".
func (w *watch) doubtOnShards() string {
	logged := w.shardsByLabel(w.record.Name, w.rule.Spec())
	for spelling, label := range w.spellings.found {
		if shards := logged[label]; len(shards) > 0 && shards[0].Spelling != spelling && shards[0].Spelling != "" {
			return "keys spell one shard both as " + shards[0].Spelling + " and as " + spelling + ", and no change removes the latter; " +
				"let the application use one spelling"
		}
	}
	return ""
}
