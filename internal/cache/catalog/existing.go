package catalog

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	existingKeysMax = 100 // that a scan collects; the keys of as many first rows are tried too
	existingAtOnce  = 10  // values that are in memory together
)

// existing reads some of the keys that Redis has already and that a mapping would write or remove, and describes them in
// the setup. Keys that Quiesce has written do not count there. hasNoKeys means that Redis has no key of the mapping at all.
func (m Mappings) existing(ctx context.Context, name string, rule *mapping.Mapping, source shard.Rows,
	setup *api.MappingSetup,
) (hasNoKeys bool, err error) {
	spec := rule.Spec()
	ours := m.predecessorsOf(name, rule)
	if !rule.NeedsRow() { // its readers may have stored the same form since
		ours = slices.DeleteFunc(ours, func(p predecessor) bool { return p.id != "" })
	}

	explaining := m.writersOf(spec.Target)
	for _, p := range ours {
		samePatterns := slices.Equal(p.Spec().KeyPatterns(), spec.KeyPatterns())
		if samePatterns && p.isStillCurrent(rule) {
			return false, nil
		}
		setup.OtherType = setup.OtherType || p.changesType(rule)
		if p.id != "" && p.Spec().OwnsPrefix {
			explaining = append(explaining, p.Mapping)
			setup.OwnedBefore = setup.OwnedBefore || samePatterns
		}
	}

	scanned, err := m.scanSome(ctx, keySearch{rule: rule, explaining: explaining})
	setup.ScanDenied = rediscache.LacksRight(err)
	if err != nil && !setup.ScanDenied {
		return false, err
	}

	setup.PrefixKey = scanned.foreignKey
	setup.PrefixUnused = scanned.isComplete && scanned.foreignKey == ""
	if setup.PrefixUnused && len(scanned.keys) == 0 { // the scan has seen every key, so the table need not be read
		return true, nil
	}

	keys, err := withFirstRows(ctx, rule, source, scanned.keys)
	if err != nil {
		return false, err
	}
	return false, m.describeKeys(ctx, rule, source, keys, ours, setup)
}

// describeKeys notes in the setup what those of some keys hold that exist, and that no predecessor has written.
func (m Mappings) describeKeys(ctx context.Context, rule *mapping.Mapping, source shard.Rows, keys []string, ours []predecessor,
	setup *api.MappingSetup,
) error {
	leave, err := m.enterTarget(ctx, rule.Spec().Target)
	if err != nil {
		return err
	}
	defer leave()

	target := m.servers.Targets[rule.Spec().Target]
	if keys, err = target.WithoutAbsent(ctx, keys); err != nil {
		return err
	}
	for _, p := range ours {
		if keys, err = p.notOwn(ctx, rule, target, keys); err != nil {
			return err
		}
	}

	found := &sample{templates: map[int]bool{}}
	for some := range slices.Chunk(keys, existingAtOnce) {
		if err := examineExisting(ctx, rule, source, target, some, found); err != nil {
			return err
		}
	}

	if found.Read > 0 {
		slices.Sort(found.Types)
		found.Templates = len(found.templates)
		setup.Existing = &found.ExistingKeys
	}
	if found.Other > 0 { // another program has moved in
		setup.OwnedBefore = false
		setup.PrefixUnused = false
		setup.PrefixKey = cmp.Or(setup.PrefixKey, found.Key)
	}
	return nil
}

// sample is what has been seen of the existing keys.
type sample struct {
	api.ExistingKeys
	templates map[int]bool // by position in the mapping
}

func parses(rule *mapping.Mapping, key string) bool {
	_, ok := rule.Parse(key)
	return ok
}

// withFirstRows adds the keys of the table's first rows to those that a scan has found. They are for an account that may not
// scan, and for a Redis that is too large for a short scan.
func withFirstRows(ctx context.Context, rule *mapping.Mapping, source shard.Rows, keys []string) ([]string, error) {
	first, err := source.ReadPart(ctx, rule.KeysOnly(), mysql.Part{}, nil, existingKeysMax)
	for _, row := range first.Rows {
		if row.Key != nil {
			keys = rule.AppendKeys(keys, row.Key)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys), err
}

// writersOf returns the present mappings of a target.
func (m Mappings) writersOf(target string) (rules []*mapping.Mapping) {
	for _, record := range m.recordsOf(target) {
		if rule, err := m.compile(record); err == nil {
			rules = append(rules, rule)
		}
	}
	return rules
}

func examineExisting(ctx context.Context, rule *mapping.Mapping, source shard.Rows, target rediscache.Target, keys []string, into *sample) error {
	requests := make([]rediscache.KeyRequest, len(keys))
	for i, key := range keys {
		requests[i] = rediscache.KeyRequest{Key: key, Type: rule.Spec().Encoding.Type()}
	}
	held, err := target.Read(ctx, requests)
	if err != nil {
		return err
	}

	for i, actual := range held {
		if actual.Type == mapping.TypeNone {
			continue
		}

		into.Read++
		if !slices.Contains(into.Types, actual.Type) {
			into.Types = append(into.Types, actual.Type)
		}

		tuple, ok := rule.Parse(keys[i])
		if !ok {
			continue
		}
		into.templates[slices.Index(rule.AppendKeys(nil, tuple), keys[i])] = true
		if !rule.NeedsRow() {
			continue
		}

		row, err := shard.ReadRow(ctx, source, rule, tuple)
		if errors.Is(err, shard.ErrMisfit) {
			continue
		}
		tooLarge := errors.Is(err, mysql.ErrBatchTooLarge)
		if err != nil && !tooLarge {
			return err
		}

		holds := forms.Other(rule, tuple, row, actual)
		hasRow := tooLarge || (row != nil && !row.Excluded)
		if holds == "" && !hasRow {
			into.noteOrphan(rule, tuple, keys[i], actual)
		}
		if holds == "" {
			continue
		}
		if into.Other++; into.Other == 1 {
			into.Key, into.Holds = text.Clip(keys[i], fsm.ErrorBytesMax), holds
		}
	}
	return nil
}

// noteOrphan keeps the first key without a row, unless it holds what the mapping writes for a missing row.
func (s *sample) noteOrphan(rule *mapping.Mapping, tuple []string, key string, actual mapping.Actual) {
	verdict, err := rule.Compare(tuple, nil, actual)
	if err == nil && verdict == mapping.Stale && s.Orphan == "" {
		s.Orphan = text.Clip(key, fsm.ErrorBytesMax)
	}
}
