package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// The state lists the shards of each sharded mapping, and a session keeps those of its source up to date. It learns of most
// changes from the binary log. It also lists the tables again and again, to find what has happened outside the log. Like the other
// results of an observation, such a list counts only when the stream has passed the moment at which it was made.

const (
	// Listing the shards takes at most one part in listingRest of the time, after a first listingBurst.
	listingRest  = 30
	listingBurst = 100 * time.Millisecond
)

// sharded is a sharded mapping of a session. It never changes.
type sharded struct {
	name string
	spec mapping.Spec
}

// listing has the shards that a source had shortly after a moment.
type listing struct {
	mapping string
	at      time.Time
	shards  []fsm.Shard
	before  binlog.Offset // the end of the log afterwards
}

// lister lists the shards of one mapping after another. It belongs to the goroutine that asks for the head.
type lister struct {
	next      int
	restUntil time.Time
}

// listDue returns the listings for which there is time now.
func (s *session) listDue(ctx context.Context, l *lister) (all []listing, err error) {
	for range s.sharded {
		began := time.Now()
		if l.restUntil.Sub(began) > listingRest*listingBurst {
			break
		}

		m := s.sharded[l.next%len(s.sharded)]
		l.next++
		found, err := s.list(ctx, m)
		if l.restUntil.Before(began) {
			l.restUntil = began
		}
		l.restUntil = l.restUntil.Add(listingRest * time.Since(began))

		if errors.Is(err, mysql.ErrUnreachable) { // a table may be locked; if the server is down, the request for the head says so
			break
		}
		if err != nil {
			return nil, err
		}
		all = append(all, found)
	}
	return all, nil
}

func (s *session) list(ctx context.Context, m sharded) (found listing, err error) {
	found = listing{mapping: m.name, at: time.Now()}
	found.shards, err = s.task.Shards.Servers.List(ctx, m.spec, s.name, s.knownShards(m.name))
	return found, err
}

// knownShards returns those of the session's source that the state has.
func (s *session) knownShards(name string) (known []fsm.Shard) {
	s.task.Log.View(func(state *fsm.State) { known = state.Shards(name) })
	return slices.DeleteFunc(known, func(x fsm.Shard) bool { return x.Source != s.name })
}

// beginShards adds the shards of all mappings to a request. It first lists those that the state lacks, or may have wrong because the
// log was lost or the server is another one.
func (s *session) beginShards(ctx context.Context, request *binlog.Request, afterGap bool) error {
	request.Shards = map[string][]mapping.TableName{}
	request.IsShard = func(spec mapping.Spec, table mapping.TableName) bool {
		return s.task.Shards.Servers.IsShard(spec, s.name, table)
	}

	for _, name := range slices.Sorted(maps.Keys(request.Mappings)) {
		m := sharded{name: name, spec: request.Mappings[name].Spec()}
		if !m.spec.Sharded {
			continue
		}

		s.sharded = append(s.sharded, m)
		if afterGap || parseIdentity(s.assignment.mappings[name].Captured).server != s.head.Server {
			if err := s.relist(ctx, m); err != nil {
				return err
			}
		}

		request.Shards[name] = nil
		for _, x := range s.knownShards(name) {
			request.Shards[name] = append(request.Shards[name], shard.NameOf(x))
		}
	}
	return nil
}

// relist logs the present shards of a mapping. Each server has created the tables at other times, so those times mean nothing.
func (s *session) relist(ctx context.Context, m sharded) error {
	found, err := s.list(ctx, m)
	if err != nil {
		return err
	}

	changes := s.differences(found)
	isFirst := s.assignment.mappings[m.name].Captured == "" // the mapping has not been compared yet
	for i, change := range changes {
		var old fsm.Shard
		s.task.Log.View(func(state *fsm.State) { old, _ = state.Shard(m.name, change.Shard.ID()) })
		changes[i].Shard.New = change.Shard.New && !isFirst
		if isFirst || (!change.Gone && old.Shape == change.Shard.Shape) {
			changes[i].Need = ""
		}
	}

	_, err = s.logShards(ctx, m.name, changes)
	return err
}

// differences returns the changes that lead from the state to a listing. It leaves out the shards that were described since.
func (s *session) differences(found listing) (changes []fsm.ShardChange) {
	known := map[string]fsm.Shard{}
	for _, x := range s.knownShards(found.mapping) {
		known[x.ID()] = x
	}

	add := func(x fsm.Shard, gone bool, what string) {
		if !s.described[found.mapping][x.ID()].After(found.at) {
			changes = append(changes, fsm.ShardChange{Shard: x, Gone: gone, Need: s.cause(found.mapping, x, what), Damage: fsm.OfUnknownChanges})
		}
	}

	for _, x := range found.shards {
		old, existed := known[x.ID()]
		delete(known, x.ID())
		x.New = !existed
		switch {
		case !existed, old.Shape == "":
			add(x, false, "has appeared, and the binary log does not show it")
		case !old.SameTable(x):
			add(x, false, "was created anew or changed, and the binary log does not show it")
		}
	}

	for _, id := range slices.Sorted(maps.Keys(known)) {
		if x := known[id]; x.Shape != "" { // one that the account has never seen stays until the log drops it
			add(x, true, "is gone or hidden from the source's account, and the binary log does not show why")
		}
	}
	return changes
}

// cause returns a sentence about a shard, or "" if there is nothing to say.
func (s *session) cause(name string, x fsm.Shard, what string) fsm.Cause {
	if what == "" {
		return ""
	}
	return fsm.CauseDescribed.With("shard " + x.Shown(s.assignment.mappings[name].Sources) + " " + what)
}

// checkListings logs what the listings that the stream has passed show beyond the log. If that is anything, the session ends.
func (s *session) checkListings(ctx context.Context) (err error) {
	for name, found := range s.listings {
		if s.last.Offset.Before(found.before) {
			continue
		}

		delete(s.listings, name)
		logged, failure := s.logShards(ctx, name, s.differences(found))
		if failure != nil {
			return failure
		}

		maps.DeleteFunc(s.described[name], func(_ string, at time.Time) bool { return at.Before(found.at) })
		if len(logged) > 0 {
			// The stream still has the former shards and their columns, so it could misread their rows if it went on.
			s.schema.Forget(s.head, s.server, logged)
			err = errRestartSession
		}
	}
	return err
}

// followShards logs the changes of shards that a batch has, and remembers the shards of its keys.
func (s *session) followShards(ctx context.Context, b binlog.Batch) error {
	byMapping := map[string][]binlog.ShardChange{}
	for _, change := range b.Shards {
		byMapping[change.Mapping] = append(byMapping[change.Mapping], change)
	}

	for name, read := range byMapping {
		changes, err := s.describe(ctx, name, read)
		if err == nil {
			_, err = s.logShards(ctx, name, changes)
		}
		if err != nil {
			return err
		}
	}

	for _, key := range b.Keys {
		if key.Shard != "" {
			s.task.Shards.Saw(key.Mapping, key.Key, key.Shard)
		}
	}
	return nil
}

// describe completes changes from the log with what the tables are now.
func (s *session) describe(ctx context.Context, name string, read []binlog.ShardChange) (changes []fsm.ShardChange, err error) {
	var present []mapping.TableName
	for _, change := range read {
		if !change.Gone {
			present = append(present, change.Table)
		}
	}
	described, err := s.task.Shards.Servers.Describe(ctx, s.name, present)
	if err != nil {
		return nil, err
	}

	if s.described[name] == nil {
		s.described[name] = map[string]time.Time{}
	}
	for _, change := range read {
		x := fsm.Shard{Source: s.name, Database: change.Table.Database, Table: change.Table.Table}
		s.described[name][x.ID()] = time.Now()
		existed := false
		s.task.Log.View(func(state *fsm.State) { _, existed = state.Shard(name, x.ID()) })
		if at := slices.IndexFunc(described, func(d fsm.Shard) bool { return shard.NameOf(d) == change.Table }); at >= 0 {
			x = described[at]
		}

		// The state ignores New unless it lacks the shard, which an earlier change of this batch may have dropped.
		x.New = true
		// Harmless DDL can give a shard a new time of creation, which would hide an unlogged restore since the last check.
		harm := s.cause(name, x, change.Need).Does(change.Damage)
		if existed && time.Since(s.verifiedAt) > verifiedWithin {
			doubt := s.cause(name, x, "was altered while the reader of the binary log was behind")
			harm = withHiddenRestore(cmp.Or(harm, doubt.Does(change.Damage)), doubt)
		}
		changes = append(changes, fsm.ShardChange{Shard: x, Gone: change.Gone, Need: harm.Cause, Damage: harm.Damage})
	}
	return changes, nil
}

// logShards logs changes of a mapping's shards, has the mapping compared with them, and returns their tables. It leaves out the new
// shards for which there is no room, and gives the mapping a miss for them.
func (s *session) logShards(ctx context.Context, name string, changes []fsm.ShardChange) (logged []mapping.TableName, err error) {
	changes, err = s.withinLimit(ctx, name, changes)
	if err != nil || len(changes) == 0 {
		return nil, err
	}

	for some := range slices.Chunk(changes, fsm.ShardChangesMax) {
		result, err := s.propose(ctx, fsm.ObserveShards{Mapping: name, Revision: s.assignment.mappings[name].Revision, Changes: some})
		switch {
		case err != nil:
			return nil, err
		case result.Code == fsm.CodeVersionMismatch:
			return nil, errRestartSession
		case result.Refused():
			return nil, fmt.Errorf("%w: %s", errNotLogged, result.Detail)
		}
	}

	s.task.Tables(ctx, name)
	for _, change := range changes {
		logged = append(logged, shard.NameOf(change.Shard))
	}
	return logged, nil
}

func (s *session) withinLimit(ctx context.Context, name string, changes []fsm.ShardChange) (kept []fsm.ShardChange, err error) {
	var leftOut *fsm.Shard
	hasMiss := false
	s.task.Log.View(func(state *fsm.State) {
		m, _ := state.Mapping(name)
		hasMiss = m.Miss != nil

		capacity := state.ShardRoom(name)
		for _, change := range changes {
			_, existed := state.Shard(name, change.Shard.ID())
			isNew := !existed && !change.Gone
			if isNew && capacity == 0 {
				leftOut = &change.Shard
				continue
			}
			if isNew {
				capacity--
			}
			kept = append(kept, change)
		}
	})
	if leftOut == nil || hasMiss {
		return kept, nil
	}

	why := fmt.Sprintf("is not cached, because a cache may have %d shards and a cluster %d; divide the tables among several caches",
		fsm.ShardsMax, fsm.ClusterShardsMax)
	_, err = s.propose(ctx, observe.Gap(name, s.cause(name, *leftOut, why)))
	return kept, err
}
