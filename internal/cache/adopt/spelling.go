package adopt

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A server with lower_case_table_names=1 calls the database Tenant_Acme tenant_acme, while the application goes on writing Acme into
// its keys. Only Redis still has that spelling. So for an adopted cache with {shard} on such a server, the Scout reads the names of
// all keys, and logs each spelling with its shard. It does that again and again for as long as some shard has had no key.

// respellEvery is the shortest rest between two such scans.
const respellEvery = 2 * time.Second

// spellings records how the application capitalizes shard names in its keys, for one revision of a mapping.
type spellings struct {
	revision uint64
	shards   uint64 // the mapping's ShardsIndex at the last look
	due      time.Time
	rested   time.Time // from when a change of the shards begins a scan

	cursor uint64
	took   time.Duration
	seen   map[string]bool // the labels that keys had, in lower case

	matters  bool   // the server keeps names in lower case
	complete bool   // a scan has ended
	doubt    string // about a spelling that the state does not have
	next     string
}

// lookAtSpellings goes on with the scans of the mappings of a target. Only one goroutine calls it for a target.
func (s *Scout) lookAtSpellings(ctx context.Context, name string, target *rediscache.Target) {
	var records []fsm.Mapping
	s.Log.View(func(state *fsm.State) {
		state.Mappings("", func(m fsm.Mapping) bool {
			if m.Target == name && m.Sharded() && m.Captured != "" {
				records = append(records, m)
			}
			return true
		})
	})
	for _, m := range records {
		known := s.spellingsOf(m)
		shardsChanged := known.shards != m.ShardsIndex && time.Now().After(known.rested)
		if !shardsChanged && time.Now().Before(known.due) {
			continue
		}
		known = s.scanSpellings(ctx, target, m, known)
		s.mu.Lock()
		s.spelled[m.Name] = known
		s.mu.Unlock()
	}
}

func (s *Scout) spellingsOf(m fsm.Mapping) spellings {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.spelled[m.Name]; known.revision == m.Revision {
		return known
	}
	return spellings{revision: m.Revision, seen: map[string]bool{}}
}

func (s *Scout) scanSpellings(ctx context.Context, target *rediscache.Target, m fsm.Mapping, known spellings) spellings {
	began := time.Now()
	known.shards = m.ShardsIndex
	known.due = began.Add(rescoutEvery)

	rule, err := s.Mappings.Compile(m.Name, m.Revision, m.Spec, m.Columns)
	if err != nil || rule.NeedsRow() || rule.ShardPart() < 0 {
		return known
	}
	known.matters, err = s.Rows.Servers.KeepLowerCase(ctx, rule.Spec())
	if err == nil && !known.matters {
		return known
	}

	byLabel := s.shardsByLabel(m.Name, rule.Spec())
	found := map[string]string{} // labels by spelling
	ended := false
	if err == nil {
		take := func(keys []string) bool {
			known.note(rule, keys, found)
			return true
		}
		known.cursor, ended, err = scan(ctx, target, commonPattern(rule.Spec().TemplatePatterns()), known.cursor, began.Add(sliceFor), take)
	}

	known.took += time.Since(began)
	if err == nil {
		err = s.logSpellings(ctx, m, byLabel, found, &known)
	}
	if err == nil && !ended {
		known.due = time.Now()
		return known
	}

	known.complete = known.complete || err == nil
	known.rested = time.Now().Add(max(respellEvery, 50*known.took))
	known.cursor = 0
	known.took = 0

	mayBeSpelled := func(label string) bool { return !known.seen[label] && strings.ToUpper(label) != label }
	if err != nil || known.doubt != "" || slices.ContainsFunc(slices.Collect(maps.Keys(byLabel)), mayBeSpelled) {
		known.due = known.rested
	}
	return known
}

// note adds the spellings with capital letters that some keys have to found.
func (x *spellings) note(rule *mapping.Mapping, keys []string, found map[string]string) {
	for _, key := range keys {
		tuple, fits := rule.Parse(key)
		if !fits || tuple[rule.ShardPart()] == mapping.NoValue {
			continue
		}
		spelling := tuple[rule.ShardPart()]
		label := strings.ToLower(spelling)
		x.seen[label] = true
		if spelling != label {
			found[spelling] = label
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

// logSpellings gives each shard the spelling that was found, unless it has one. Any other spelling becomes a doubt.
func (s *Scout) logSpellings(ctx context.Context, m fsm.Mapping, byLabel map[string][]fsm.Shard, found map[string]string, known *spellings) error {
	var spelled []fsm.Shard
	for spelling, label := range found {
		for i := range byLabel[label] {
			if x := &byLabel[label][i]; x.Spelling == "" {
				x.Spelling = spelling
				spelled = append(spelled, *x)
			}
		}
	}

	for some := range slices.Chunk(spelled, fsm.ShardChangesMax) {
		if _, err := leader.Propose(ctx, s.Log, proposeWithin, fsm.ObserveShards{Mapping: m.Name, Revision: m.Revision, Spelled: some}); err != nil {
			return err
		}
	}

	if known.took < sliceFor { // otherwise an earlier slice of this scan may have found it
		known.doubt = ""
	}
	logged := s.shardsByLabel(m.Name, mapping.SpecOf(m.Spec))
	for spelling, label := range found {
		switch shards := logged[label]; {
		case len(shards) == 0 || shards[0].Spelling == spelling || shards[0].Spelling == "":
		default:
			known.doubt = "keys spell one shard both as " + shards[0].Spelling + " and as " + spelling + ", and no change removes the latter; " +
				"let the application use one spelling"
			known.next = ""
		}
	}
	return nil
}

// misspelled returns why keys may have a spelling of their shard that no change removes, and what to do.
func (x spellings) misspelled() (why, next string) {
	if x.matters && !x.complete {
		return "the leader is still looking how the keys spell the names of the shards", ""
	}
	if x.doubt == "" {
		return "", ""
	}
	return x.doubt, x.next
}
