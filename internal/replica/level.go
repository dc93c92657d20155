package replica

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
)

// During an upgrade, nodes of different versions run at the same time. A command that a member does not know would stop
// that member, so the leader logs only commands that all members know. Each node publishes its level (fsm.Level) as a
// suffix of its version. Builds that do not know levels show the suffix unchanged.

const levelMark = ";level="

func withLevel(version string, level int) string { return version + levelMark + strconv.Itoa(level) }

func versionOf(published string) string {
	version, _, _ := strings.Cut(published, levelMark)
	return version
}

// levelOf returns the level from a published version, or 0 without one.
func levelOf(published string) int {
	_, text, _ := strings.Cut(published, levelMark)
	level, _ := strconv.Atoi(text)
	return level
}

// CodeOlderVersion means that a member with an older version cannot apply the command.
const CodeOlderVersion = "older_version"

// Level returns the level that all members have. A member that has not published its version yet may be of any build.
// It must not be called within View.
func (r *Replica) Level() int {
	servers, level := r.configuration().Servers, fsm.Level
	r.View(func(s *fsm.State) {
		for _, server := range servers {
			n, _ := s.Node(string(server.ID))
			level = min(level, levelOf(n.Version))
		}
	})
	return level
}

// fitLevel returns the ops without the optional fields that a member does not know. It refuses ops that a member cannot
// apply even then. It does not change the caller's slice.
func (r *Replica) fitLevel(ops []fsm.Op) ([]fsm.Op, error) {
	needed := levelFor(ops)
	if needed == 0 {
		return ops, nil
	}
	level := r.Level()
	if needed <= level {
		return ops, nil
	}
	fitted := make([]fsm.Op, len(ops))
	for i, op := range ops {
		fitted[i] = op.For(level)
	}
	return fitted, r.checkMembers(levelFor(fitted))
}

func levelFor(ops []fsm.Op) (level int) {
	for _, op := range ops {
		level = max(level, op.Level())
	}
	return level
}

// checkMembers returns an error that names a member below the level.
func (r *Replica) checkMembers(level int) error {
	if level == 0 {
		return nil
	}
	servers := r.configuration().Servers
	var err error
	r.View(func(s *fsm.State) {
		for _, server := range servers {
			n, published := s.Node(string(server.ID))
			if published && levelOf(n.Version) < level {
				err = fmt.Errorf("%w: %w", ErrNotApplied, &RefusedError{Code: CodeOlderVersion, Detail: fmt.Sprintf(
					"node %s runs %s, which does not know this operation; upgrade it first", n.ID, versionOf(n.Version))})
				return
			}
		}
	})
	return err
}
