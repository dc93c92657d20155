package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// A command that a node does not know would stop that node. So the leader logs only commands of the level that is in use
// (see fsm.Level), and leaves out optional fields above it. That level does not rise by itself when the nodes are upgraded,
// so that they can go back. It rises when an operator finishes the upgrade, or sends a command that needs more.
//
// Older nodes must be able to store all of this, so it is part of the version in each node's row:
//
//	1.4.0;uses=2;level=3
//
// A node publishes its own level. A leader adds the level in use whenever it stores a node that understands this mark, and
// stores itself before it removes a member. The highest mark among the members counts. Without a mark, no leader of this
// kind has led yet, and the level in use is the lowest one of the members.

const (
	levelMark   = ";level=" // must be last: older nodes parse everything after it as a number
	usesMark    = ";uses="
	removedMark = ";removed"
)

// published is the parsed version of a node's row.
type published struct {
	version string
	level   int
	uses    int  // the level in use when the row was stored
	marked  bool // uses is present
	removed bool // an operator has removed the node, so it is not expected back
}

func parsePublished(text string) (p published) {
	text, level, _ := strings.Cut(text, levelMark)
	text, p.removed = strings.CutSuffix(text, removedMark)
	text, uses, marked := strings.Cut(text, usesMark)
	p.version, p.marked = text, marked
	p.level, _ = strconv.Atoi(level)
	p.uses, _ = strconv.Atoi(uses)
	return p
}

func (p published) String() string {
	text := p.version
	if p.marked {
		text += usesMark + strconv.Itoa(p.uses)
	}
	if p.removed {
		text += removedMark
	}
	return text + levelMark + strconv.Itoa(p.level)
}

// levels summarizes what the members have published.
type levels struct {
	lowest      int // of the members that have published one
	inUse       int
	marked      bool // inUse is from a mark
	unpublished int  // number of members without a row, which may be of any build
}

// levels must not be called within View.
func (r *Replica) levels() levels {
	servers, out := r.configuration().Servers, levels{lowest: fsm.Level}
	r.View(func(s *fsm.State) {
		for _, server := range servers {
			n, known := s.Node(string(server.ID))
			if !known {
				out.unpublished++
				continue
			}
			p := parsePublished(n.Version)
			out.lowest = min(out.lowest, p.level)
			if p.marked {
				out.inUse, out.marked = max(out.inUse, p.uses), true
			}
		}
	})
	if !out.marked {
		out.inUse = out.lowest
	}
	return out
}

// Level returns the level up to which commands can be logged now, without ending the way back from an upgrade. It must
// not be called within View.
func (r *Replica) Level() int {
	l := r.levels()
	if l.unpublished > 0 {
		return fsm.LevelMin
	}
	return max(fsm.LevelMin, min(l.lowest, l.inUse))
}

// putNode stores a node's row with the level in use. The caller must have called beginChange.
func (r *Replica) putNode(ctx context.Context, l *leadership, n fsm.Node) error {
	p, now := parsePublished(n.Version), r.levels()
	r.View(func(s *fsm.State) {
		if _, known := s.Node(n.ID); !known {
			now.unpublished--
		}
	})
	p.uses, p.marked = now.inUse, now.marked || now.unpublished <= 0
	n.Version = p.String()
	_, err := r.propose(ctx, l, []fsm.Op{{Command: fsm.PutNode{Node: n}}})
	return err
}

// keepLevelInUse makes sure that the leader's own row has the level in use, which must outlast a member that is removed.
func (r *Replica) keepLevelInUse(ctx context.Context, l *leadership) error {
	var own fsm.Node
	r.View(func(s *fsm.State) { own, _ = s.Node(r.cfg.NodeID) })
	if p := parsePublished(own.Version); p.marked && p.uses == r.levels().inUse {
		return nil // storing it again would withdraw an announcement to stop
	}
	return r.putNode(ctx, l, r.node())
}

// refuseTooOld returns the refusal for a node that cannot read what the cluster logs.
func (r *Replica) refuseTooOld(n fsm.Node) error {
	p, now := parsePublished(n.Version), r.levels()
	if p.level >= fsm.LevelMin && (!now.marked || p.level >= now.inUse) {
		return nil
	}
	return &RefusedError{Code: CodeOlderVersion, Detail: fmt.Sprintf(
		"the cluster uses commands that version %s does not know; start node %s with version %s", p.version, n.ID, r.cfg.Version)}
}

// forgetRemoved records that a node which is no member is not expected back. The caller must have called beginChange.
func (r *Replica) forgetRemoved(ctx context.Context, l *leadership, id string) error {
	var n fsm.Node
	var known bool
	r.View(func(s *fsm.State) { n, known = s.Node(id) })
	p := parsePublished(n.Version)
	if !known || p.removed {
		return nil
	}
	p.removed = true
	n.Version = p.String()
	_, err := r.propose(ctx, l, []fsm.Op{{Command: fsm.PutNode{Node: n}}})
	return err
}

// CodeOlderVersion means that the command needs a newer version on some node, or that an upgrade is finished.
const CodeOlderVersion = "older_version"

// olderNode is a node that does not know a level.
type olderNode struct {
	id   string
	left bool // it is no member now, and may come back
	published
}

// olderNodes returns the nodes that keep the cluster from using a level: members, and nodes that have left, as they do for a
// restart. One that left with less than the level in use cannot come back with its program anyway.
func (r *Replica) olderNodes(level int) (older []olderNode) {
	members, inUse := map[string]bool{}, r.levels().inUse
	for _, server := range r.configuration().Servers {
		members[string(server.ID)] = true
	}
	r.View(func(s *fsm.State) {
		s.Nodes(func(n fsm.Node) bool {
			p := parsePublished(n.Version)
			counts := members[n.ID] || !p.removed && p.level >= inUse
			if counts && p.level < level {
				older = append(older, olderNode{id: n.ID, left: !members[n.ID], published: p})
			}
			return true
		})
	})
	return older
}

// allowedLevel returns the level that all nodes know. If that is less than needed, it returns an error that names a node.
func (r *Replica) allowedLevel(needed int) (int, error) {
	allowed := fsm.Level
	for _, n := range r.olderNodes(max(needed, fsm.Level)) {
		switch {
		case n.level >= needed:
			allowed = min(allowed, n.level)
		case n.left:
			return 0, refuseOlder("node %s has left the cluster with version %s, which does not know this operation; "+
				"start it with the new version or, if it is gone for good, remove it: quiesce node rm %[1]s", n.id, n.version)
		default:
			return 0, refuseOlder("node %s runs %s, which does not know this operation; upgrade it first", n.id, n.version)
		}
	}
	return allowed, nil
}

func refuseOlder(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrNotApplied, &RefusedError{Code: CodeOlderVersion, Detail: fmt.Sprintf(format, args...)})
}

// fitLevel returns the ops without the optional fields above the level in use. If an op needs more even then, it raises
// the level or returns a refusal. It does not change the caller's slice.
func (r *Replica) fitLevel(ctx context.Context, l *leadership, ops []fsm.Op) ([]fsm.Op, error) {
	needed := levelFor(ops)
	if needed == 0 {
		return ops, nil
	}
	level := r.Level()
	if needed <= level {
		return ops, nil
	}
	fitted := opsFor(ops, level)
	if needed = levelFor(fitted); needed <= level {
		return fitted, nil
	}
	if _, err := r.allowedLevel(needed); err != nil {
		return nil, err
	}
	if needed <= r.levels().inUse { // a member has only just joined
		return fitted, nil
	}
	asked := slices.IndexFunc(fitted, func(op fsm.Op) bool { return op.Level() == needed })
	record := fsm.RecordAudit{Action: ActionFinishUpgrade, Reason: "a new feature was used", WallMs: uint64(time.Now().UnixMilli())}
	if err := r.raiseLevel(ctx, l, needed, fsm.Op{Command: record, By: fsm.Caller{Token: ops[asked].By.Token}}); err != nil {
		return nil, errors.Join(ErrNotApplied, err)
	}
	return opsFor(ops, r.Level()), nil
}

func opsFor(ops []fsm.Op, level int) []fsm.Op {
	fitted := make([]fsm.Op, len(ops))
	for i, op := range ops {
		fitted[i] = op.For(level)
	}
	return fitted
}

func levelFor(ops []fsm.Op) (level int) {
	for _, op := range ops {
		level = max(level, op.Level())
	}
	return level
}

// ActionFinishUpgrade is the action of the audit entry for the end of the way back.
const ActionFinishUpgrade = "cluster.finish_upgrade"

// FinishUpgrade lets the cluster use all commands of this build, after which older nodes cannot run in it. It returns a
// *RefusedError while a node is older. Repeating it changes nothing.
func (r *Replica) FinishUpgrade(ctx context.Context) error {
	l := r.leading.Load()
	if l == nil || !l.open.Load() {
		return &RefusedError{Code: CodeNotLeader, Detail: "this node does not lead"}
	}
	return r.raiseLevel(ctx, l, fsm.Level)
}

// raiseLevel raises the level in use to what all nodes know, unless it already is the needed one. The ops are logged with it.
func (r *Replica) raiseLevel(ctx context.Context, l *leadership, needed int, with ...fsm.Op) error {
	end, err := r.beginChange(ctx) // no older node joins meanwhile
	if err != nil {
		return err
	}
	defer end()
	allowed, err := r.allowedLevel(needed)
	if err != nil || needed <= r.levels().inUse {
		return err
	}
	if err := r.storeLevelInUse(ctx, l, allowed, with...); err != nil {
		return err
	}
	r.log.Info("the upgrade is finished; older versions cannot run in this cluster any more", "level", allowed)
	return nil
}

// storeLevelInUse logs the level in the leader's own row, together with the ops. The caller must have called beginChange.
func (r *Replica) storeLevelInUse(ctx context.Context, l *leadership, level int, with ...fsm.Op) error {
	own := r.node()
	own.Version = published{version: r.cfg.Version, level: fsm.Level, uses: level, marked: true}.String()
	_, err := r.propose(ctx, l, append([]fsm.Op{{Command: fsm.PutNode{Node: own}}}, with...))
	return err
}
