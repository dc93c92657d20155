package catalog

import (
	"context"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// predecessor is a mapping by which Quiesce has written keys that a planned one can have too.
type predecessor struct {
	*mapping.Mapping
	id string // of its fsm.FormerKeys; empty for the present revision
}

// predecessorsOf returns the present revision of a cache and the former keys of any cache, as far as they meet a planned mapping.
func (m Mappings) predecessorsOf(name string, planned *mapping.Mapping) (all []predecessor) {
	var present fsm.Mapping
	var former []fsm.FormerKeys
	m.log.View(func(s *fsm.State) {
		present, _ = s.Mapping(name)
		former = s.FormerKeys("")
	})
	consider := func(id string, f fsm.FormerKeys) {
		if f.Target != planned.Spec().Target {
			return
		}
		rule, err := new(mapping.Cache).CompileWith("", 0, f.Spec, f.Columns, (*mapping.Residue)(f.Residue))
		if err == nil && rule.NeedsRow() && rule.Meets(planned) {
			all = append(all, predecessor{rule, id})
		}
	}
	consider("", fsm.FormerKeys{Target: present.Target, Spec: present.Spec, Columns: present.Columns, Residue: present.Residue.WithTemplates(nil)})
	for _, f := range former {
		consider(f.ID(), f)
	}
	return all
}

// succession returns what a planned mapping leaves behind and inherits.
func (m Mappings) succession(name string, planned *mapping.Mapping, columns []byte) *fsm.Succession {
	var present fsm.Mapping
	m.log.View(func(s *fsm.State) { present, _ = s.Mapping(name) })
	old := mapping.SpecOf(present.Spec)
	next := fsm.Succession{Leaves: old.Mode == mapping.WriteThrough, Backlog: m.backlogOf(present, planned)}
	hasShards := old.Sharded || planned.Spec().Sharded
	next.OtherShards = present.Name != "" && hasShards && !sameTables(old, planned.Spec())
	if present.Name != "" && old.Mode != mapping.Invalidate && sameTables(old, planned.Spec()) {
		next.Gained = planned.Spec().Gained(GuardOf(present), present.Columns, columns)
	}

	var residue mapping.Residue
	var written []string // the patterns of the predecessors
	for _, p := range m.predecessorsOf(name, planned) {
		switch covered := planned.Covers(p.Mapping); {
		case covered && p.id == "":
			next.Leaves = false
		case covered:
			next.Takes = append(next.Takes, p.id)
		}
		next.Orphans = next.Orphans || p.id != "" || !sameRows(p.Spec(), planned.Spec())
		next.Shared = next.Shared || !p.Spec().OwnsPrefix
		written = append(written, p.Spec().KeyPatterns()...)
		residue.Types = append(residue.Types, p.Types()...)
		residue.Fields = append(residue.Fields, p.Fields()...)

		if p.id == "" && planned.InvalidatesOthersFields() && p.InvalidatesOthersFields() {
			residue.Reformatted = planned.ReformattedSince(p.Mapping)
		}
		if planned.Spec().RecognizesOwnValues() && p.Spec().RecognizesOwnValues() {
			residue.Lacks = append(residue.Lacks, without(planned.CertainFields(), p.CertainFields())...)
			residue.OtherExpiry = residue.OtherExpiry || p.MayHaveExpiry(planned.Spec().TTLMillis == 0)
		}
	}

	next.Shared = next.Shared || (written != nil && len(without(slices.Clone(planned.Spec().KeyPatterns()), written)) > 0)
	next.Displaces = m.keepersOf(name, planned)

	residue.Fields = without(residue.Fields, planned.Fields())
	residue.Types = without(residue.Types, planned.Types())
	if stored := fsm.Residue(residue); planned.NeedsRow() && !stored.IsZero() {
		next.Residue = &stored
	}
	return &next
}

// keepersOf returns the other caches that still write former keys which a planned mapping may have.
func (m Mappings) keepersOf(name string, planned *mapping.Mapping) (names []string) {
	var keepers []fsm.Mapping
	m.log.View(func(s *fsm.State) {
		s.Mappings("", func(other fsm.Mapping) bool {
			if other.Name != name && other.Target == planned.Spec().Target && len(other.KeptTemplates()) > 0 {
				keepers = append(keepers, other)
			}
			return true
		})
	})

	for _, other := range keepers {
		rule, err := new(mapping.Cache).CompileKeeping("", 0, other.Spec, other.Columns, (*mapping.Residue)(other.Residue))
		if err == nil && rule.Meets(planned) {
			names = append(names, other.Name)
		}
	}
	return names
}

// without returns each of some names once, unless it is among the others.
func without(names, others []string) []string {
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return slices.Contains(others, name) })
}

// sameRows reports whether a key names the same row in both specifications.
func sameRows(a, b mapping.Spec) bool {
	return sameTables(a, b) && slices.Equal(a.UsedKeyColumns(), b.UsedKeyColumns())
}

func sameTables(a, b mapping.Spec) bool {
	return a.TableName() == b.TableName() && slices.Equal(a.AllSources(), b.AllSources()) && slices.Equal(a.SkipTables, b.SkipTables)
}

func (p predecessor) changesType(planned *mapping.Mapping) bool {
	return planned.NeedsRow() && p.Spec().Encoding.Type() != planned.Spec().Encoding.Type()
}

// isStillCurrent reports whether it is the present revision, and the planned mapping only updates its keys.
func (p predecessor) isStillCurrent(planned *mapping.Mapping) bool {
	return p.id == "" && !p.changesType(planned)
}

// notOwn returns those of some keys that a predecessor has not written. Nobody has looked after former keys, and another type
// replaces a whole key, so in these cases the value must show it.
func (p predecessor) notOwn(ctx context.Context, planned *mapping.Mapping, target rediscache.Target, keys []string) ([]string, error) {
	var others []string
	for _, key := range keys {
		own := parses(p.Mapping, key)
		if own && !p.isStillCurrent(planned) {
			held, err := target.Read(ctx, []rediscache.KeyRequest{{Key: key, Type: p.Spec().Encoding.Type()}})
			if err != nil {
				return nil, err
			}
			isShared := slices.ContainsFunc(held[0].Fields, func(f mapping.Field) bool { return !slices.Contains(p.Fields(), f.Name) })
			own = forms.Wrote(p.Mapping, key, held[0]) && (!isShared || !p.changesType(planned))
		}
		if !own {
			others = append(others, key)
		}
	}
	return others, nil
}
