package reaper

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

var (
	// errNoMapping means that the mapping whose keys a cleanup removes is gone, or cannot be used.
	errNoMapping = errors.New("its cache does not exist, or this version cannot use it")
	errTemplate  = errors.New("its template does not fit the table of its cache")
)

// removable returns the keys that the cleanup may remove, and counts those that it spares. A pattern can match more than was
// meant, so a key of a living cache is removed only by a cleanup of that very cache.
func (c *cleanup) removable(ctx context.Context, sweep Sweep, keys []string) ([]string, error) {
	var own fsm.Mapping
	var living []*mapping.Mapping
	var records []fsm.Mapping
	c.task.Log.View(func(s *fsm.State) {
		own, _ = s.Mapping(c.at.Mapping)
		s.Mappings("", func(m fsm.Mapping) bool {
			if m.Target == c.at.Target && (m.Name != c.at.Mapping || c.at.Templates != nil) {
				records = append(records, m)
			}
			return true
		})
	})

	if len(c.former) > 0 {
		written, err := c.formerlyWritten(ctx, sweep, keys)
		if err != nil {
			return nil, err
		}
		keys = written
	} else if c.at.Mapping != "" {
		rules, err := c.rulesOf(own)
		if err != nil {
			return nil, err
		}
		keys = slices.DeleteFunc(keys, func(key string) bool { return !anyParses(rules, key) })
		if keys, err = c.withoutOtherData(ctx, sweep, rules[0], keys); err != nil {
			return nil, err
		}
		c.noteFields(rules[0], own.Tracked)
		if kind := rules[0].Removes(); kind != "" { // a key of another type belongs to another program
			if keys, err = sweep.OfType(ctx, keys, kind); err != nil {
				return nil, err
			}
		}
	}

	for _, m := range records {
		if rule, err := c.compiled.Compile(m.Name, m.Revision, m.Spec, m.Columns); err == nil { // otherwise it writes no keys either
			living = append(living, rule)
		}
	}

	matched := len(keys)
	keys = slices.DeleteFunc(keys, func(key string) bool { return anyParses(living, key) })
	keys = slices.DeleteFunc(keys, func(key string) bool { return c.task.ClaimedElsewhere(c.at.Target, key) })
	c.at.Spared += uint64(matched - len(keys))
	return keys, nil
}

// withoutOtherData leaves out the keys under keep. A cache that recognizes its own values may own its prefix only by default, so
// there it leaves out every other value.
func (c *cleanup) withoutOtherData(ctx context.Context, sweep Sweep, rule *mapping.Mapping, keys []string) ([]string, error) {
	if spec := rule.Spec(); !spec.OwnsPrefix || !spec.RecognizesOwnValues() {
		return slices.DeleteFunc(keys, spec.Keeps), nil
	}

	own, err := ownValues(ctx, sweep, rule, keys)
	if err == nil {
		c.at.Spared += uint64(len(keys) - len(own))
	}
	return own, err
}

func anyParses(rules []*mapping.Mapping, key string) bool {
	return slices.ContainsFunc(rules, func(rule *mapping.Mapping) bool { _, ok := rule.Parse(key); return ok })
}

// rulesOf returns the rules that make the keys of a cleanup: its mapping, or its templates for the mapping's table.
func (c *cleanup) rulesOf(m fsm.Mapping) (rules []*mapping.Mapping, err error) {
	present, err := c.compiled.CompileWith(m.Name, m.Revision, m.Spec, m.Columns, (*mapping.Residue)(m.Residue))
	var columns []mapping.Column
	if err != nil || json.Unmarshal(m.Columns, &columns) != nil {
		return nil, errNoMapping
	}
	if c.at.Templates == nil {
		return []*mapping.Mapping{present}, nil
	}

	columns = slices.DeleteFunc(columns, func(c mapping.Column) bool { return c.Table != "" })
	names := present.Spec().KeyColumnNames(columns)
	for _, template := range c.at.Templates {
		former := mapping.Spec{Source: m.Source, Target: m.Target, Table: present.Spec().Table, PrimaryKey: present.Spec().PrimaryKey, Mode: mapping.Invalidate,
			Sharded: m.Sharded(), Way: present.Spec().Way, Key: template, KeyColumns: slices.Compact(slices.Sorted(slices.Values(mapping.TemplateColumns(template, names))))}
		rule, err := mapping.Compile(former, 0, columns)
		if err != nil {
			former.Fold = mapping.FoldLower
			rule, err = mapping.Compile(former, 0, columns)
		}
		if err != nil {
			return nil, errTemplate
		}
		rules = append(rules, rule)
	}
	return rules, nil
}
