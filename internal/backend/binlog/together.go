package binlog

import (
	"context"
	"maps"
	"slices"
	"time"
)

// A migration alters hundreds of shards, faster than the stream can describe them one by one. So a stream that stays behind describes
// all shards together, and keeps each shape for the next statement on its table.
//
// Such a shape serves only a statement that was logged and visible before the description began. It is then just what a quicker stream
// would have got for that statement. It is dropped when its table is described again, so no shape ever replaces a newer one.

// togetherRetryAfter is long, because a locked sibling delays each attempt, and with it all caches of the source.
const togetherRetryAfter = time.Minute

// earlyShapes has the shards that were described together.
type earlyShapes struct {
	shapes  map[tableName]*shape
	visible Head // the log up to it was visible before the description
	misses  int  // statements after visible that the stream has read late

	retryAt time.Time // after a failure, nothing is described together before then
}

// describeAltered returns shapes that reflect the present statement.
func (s *Stream) describeAltered(ctx context.Context, e effect, names []tableName) (map[tableName]*shape, error) {
	defer s.early.forget(names)

	// A change of partitions is judged by further queries, which must not be later than the shape says.
	if len(names) == 1 && e.understood && !e.repartitions {
		if !s.hasEarlyShape(names[0]) {
			s.describeShardsIfDue(ctx, s.tables[names[0]])
		}
		if s.hasEarlyShape(names[0]) {
			s.past.await(&s.current)
			return map[tableName]*shape{names[0]: s.early.shapes[names[0]]}, nil
		}
	}

	if err := s.awaitStatement(ctx); err != nil { // or the description could be that from before the statement
		return nil, err
	}
	return s.server.describeWithIndexes(ctx, s.head.settings, names)
}

// hasEarlyShape reports whether a table has an early shape that reflects the present statement.
func (s *Stream) hasEarlyShape(name tableName) bool {
	t, visible := s.early.shapes[name], s.early.visible
	if t == nil || len(t.columns) == 0 || !s.current.begin.Before(visible.Offset) {
		return false
	}
	if s.from.kind != kindGTID {
		return true
	}

	// With GTIDs, the proof has covered only the executed ones, and the log may have had further transactions.
	withStatement := position{kind: kindGTID, gtids: cloneGTIDs(visible.position.gtids)}
	withStatement.add(s.current.gtid)
	return s.current.gtid != nil && visible.position.lacks(withStatement) == ""
}

// describeShardsIfDue describes a shard together with its siblings, once single descriptions have cost as many queries as that does. After
// a failure, such as a locked sibling, the stream goes on with single descriptions.
func (s *Stream) describeShardsIfDue(ctx context.Context, altered *watched) {
	at := slices.IndexFunc(altered.mappings, func(m followed) bool { return m.shard != "" })
	isBehind := s.current.begin.Before(s.knownEnd)
	hasUsedItsShape := s.current.begin.Before(s.early.visible.Offset) // the siblings still have theirs
	if at < 0 || !isBehind || hasUsedItsShape || time.Now().Before(s.early.retryAt) {
		return
	}

	names := slices.SortedFunc(maps.Keys(s.shards[altered.mappings[at].name]), tableName.compare)
	if s.early.misses++; s.early.misses <= len(groupsOf(names)) {
		return
	}
	s.early = earlyShapes{retryAt: time.Now().Add(togetherRetryAfter)}

	visible, err := s.server.head(ctx, s.head.settings)
	if err != nil || s.server.awaitVisible(ctx, s.from.kind, commits{gtids: visible.position.set(), offset: visible.Offset}) != nil {
		return
	}
	shapes, err := s.server.describeWithIndexes(ctx, s.head.settings, names)
	if err != nil {
		return
	}
	end, err := s.server.End(ctx, visible)
	if err != nil {
		return
	}

	isComplete := true
	for _, t := range shapes {
		t.describedBy = end
		isComplete = isComplete && len(t.columns) > 0
	}
	s.knownEnd = later(s.knownEnd, end)
	s.early.shapes, s.early.visible = shapes, visible
	if isComplete {
		s.early.retryAt = time.Time{}
	}
}

func (e *earlyShapes) forget(names []tableName) {
	for _, name := range names {
		delete(e.shapes, name)
	}
}
