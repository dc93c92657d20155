package catalog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// twinSampleRows is the number of rows that a check looks for in all shards.
const twinSampleRows = 10

// rowsOf returns nil if this node lacks the source of a mapping.
func (m Mappings) rowsOf(record fsm.Mapping) shard.Rows { return m.servers.Shards.Of(record) }

func (m Mappings) plannedRows(ctx context.Context, rule *mapping.Mapping) (shard.Rows, error) {
	return m.servers.Shards.Planned(ctx, rule)
}

// readSpec decodes a specification, and marks it as sharded if it has a pattern or several sources.
func (m Mappings) readSpec(ctx context.Context, name string, raw []byte) (mapping.Spec, error) {
	spec, err := m.decodeSpec(name, raw)
	if err != nil {
		return spec, err
	}
	spec.SetSources(spec.Sources)
	source := m.servers.Sources[spec.Source]
	if !spec.Sharded && source != nil && spec.TableName().IsPattern() {
		tables, err := source.In(spec.Database).Tables(ctx)
		if err != nil {
			return spec, edgeError(err)
		}
		spec.Sharded = !slices.Contains(tables, spec.Table)
	}
	if spec.Sharded && m.keepLowerCase(ctx, spec) {
		spec = spec.InLowerCase()
	}
	return spec, nil
}

// keepLowerCase returns false for a source that does not answer, which the next step reports.
func (m Mappings) keepLowerCase(ctx context.Context, spec mapping.Spec) bool {
	keep, _ := m.servers.Shards.Servers.KeepLowerCase(ctx, spec)
	return keep
}

// describePattern describes the columns that most tables of a pattern have.
func (m Mappings) describePattern(ctx context.Context, spec mapping.Spec, pattern mapping.TableName) (api.Table, error) {
	if database, table, isQualified := strings.Cut(pattern.Table, "."); isQualified {
		pattern = mapping.TableName{Database: database, Table: table}
	}
	lowerCase := m.keepLowerCase(ctx, spec)
	if lowerCase {
		spec = spec.InLowerCase()
		pattern = mapping.TableName{Database: strings.ToLower(pattern.Database), Table: strings.ToLower(pattern.Table)}
	}
	if len(spec.Sources) == 0 && pattern.Database == m.servers.Sources[spec.Source].Database() {
		pattern.Database = ""
	}

	spec.Database = pattern.Database
	spec.Table = pattern.Table
	shards, err := m.listShards(ctx, spec)
	if err != nil {
		return api.Table{}, edgeError(err)
	}

	usual := shard.ByShape(shards)[0][0]
	out, err := m.describe(ctx, usual.Source, shard.NameOf(usual))
	out.Database = pattern.Database
	out.Name = pattern.Table
	out.Shards = len(shards)
	out.LowerCase = lowerCase
	return out, err
}

// listShards returns at least one shard, and not more than a mapping can have.
func (m Mappings) listShards(ctx context.Context, spec mapping.Spec) ([]fsm.Shard, error) {
	if strings.Count(spec.Database, "*") > 1 || strings.Count(spec.Table, "*") > 1 {
		return nil, fieldFault("table", "a pattern may have one star in the name of the database, and one in the name of the table")
	}
	shards, err := m.servers.Shards.List(ctx, spec)
	switch {
	case errors.Is(err, shard.ErrTooMany):
		return nil, fieldFault("table", fmt.Sprintf("more than %s tables match %s, which is the most that one cache can have; "+
			"divide them among several caches with narrower patterns", text.Thousands(fsm.ShardsMax), spec.TableName()))
	case err != nil:
		return nil, err
	case len(shards) == 0:
		return nil, fieldFault("table", fmt.Sprintf("no table that the nodes may read matches %s in %s. A name may have {n} for digits, or a "+
			"star for any text. Create the first table before its cache, which needs its columns. The nodes' accounts need SELECT and "+
			"REFERENCES on each database: see docs/shards.md",
			spec.TableName(), strings.Join(spec.AllSources(), ", ")))
	}
	return shards, nil
}

// inspectShards checks one shard as a plain mapping's table is checked, and compares the others with it.
func (m Mappings) inspectShards(ctx context.Context, name string, spec mapping.Spec) (*mysql.Inspection, error) {
	if err := m.checkSourcesDiffer(spec); err != nil {
		return nil, err
	}
	shards, err := m.listShards(ctx, spec)
	if err != nil {
		return nil, err
	}

	usual := shard.ByShape(shards)[0][0]
	found, err := m.servers.Sources[usual.Source].Inspect(ctx, spec.ForShard(usual.Source, shard.NameOf(usual)))
	if err != nil || found.Mapping == nil {
		return found, err
	}

	fit := m.servers.Shards.Servers.Judge(ctx, spec, found.Columns, shards, nil, &shard.Shapes{})
	found.Columns = fit.Columns
	if found.Mapping, err = mapping.Compile(spec, 0, found.Columns); err != nil {
		return nil, err
	}
	for _, x := range shards {
		found.Shards = append(found.Shards, x.Shown(spec.Sources))
	}

	for _, source := range spec.AllSources() {
		var own mapping.TableName // without a shard, only the server is checked
		if at := slices.IndexFunc(shards, func(x fsm.Shard) bool { return x.Source == source }); at >= 0 {
			own = shard.NameOf(shards[at])
		}
		m.inspectCapture(ctx, spec.ForShard(source, own), found)
	}

	found.Findings = append(found.Findings, m.shardFindings(name, spec, shards, fit.Misfits)...)
	found.Findings = append(found.Findings, nameFindings(spec, shards)...)
	if found.Fault() != nil {
		return found, nil
	}
	return found, m.tryShards(ctx, found)
}

// checkSourcesDiffer refuses two sources that lead to the same tables.
func (m Mappings) checkSourcesDiffer(spec mapping.Spec) error {
	seen := map[string]string{}
	for _, source := range spec.AllSources() {
		where := m.servers.Sources[source].In(spec.Database).Where()
		if other := seen[where]; other != "" {
			return fieldFault("sources", other+" and "+source+" lead to the same tables; name only one of them")
		}
		seen[where] = source
	}
	return nil
}

// shardFindings reports the tables that would not be cached. For an existing cache a migration may be under way, so a shard that
// does not fit is only a warning.
func (m Mappings) shardFindings(name string, spec mapping.Spec, shards []fsm.Shard, misfits []fsm.Misfit) (all []mysql.Finding) {
	servers := m.servers.Shards.Servers
	level := mysql.LevelError
	total := len(shards)
	m.log.View(func(s *fsm.State) {
		s.Mappings("", func(other fsm.Mapping) bool {
			if other.Name != name {
				total += other.ShardCount
			} else if other.Table == spec.TableName().String() {
				level = mysql.LevelWarning
			}
			return true
		})
	})
	if total > fsm.ClusterShardsMax {
		all = append(all, mysql.Finding{Level: mysql.LevelError, Field: "shards",
			Reason: "all caches of a cluster together may have " + text.Thousands(fsm.ClusterShardsMax) + "; see docs/performance.md"})
	}

	for _, misfit := range misfits {
		x := shards[slices.IndexFunc(shards, func(x fsm.Shard) bool { return x.Shape == misfit.Shape })]
		why := fsm.TableChangeOf(misfit.Why).What // its remedy is for a table that has changed
		all = append(all, mysql.Finding{Level: level, Field: "shards", Reason: fmt.Sprintf("%s differs from the other tables (%s); "+
			"make them alike, leave the column out with --exclude, or the table with --skip-tables", x.Shown(spec.Sources), why)})
	}

	for _, owner := range slices.Sorted(maps.Keys(servers)) {
		database := servers[owner].Database()
		_, matches := spec.ShardOf(owner, mapping.TableName{Database: database, Table: mapping.FillWildcards(spec.Table, "0")})
		if matches && servers.OtherOwner(spec.Source, database) == owner {
			all = append(all, mysql.Finding{Level: mysql.LevelWarning, Field: "shards",
				Reason: fmt.Sprintf("database %s is left out, because it is that of source %s", database, owner)})
		}
	}
	return all
}

// nameFindings warns of tables that look like copies, or else offers a pattern that would keep such tables out.
func nameFindings(spec mapping.Spec, shards []fsm.Shard) []mysql.Finding {
	var names []mapping.TableName
	for _, x := range shards {
		names = append(names, shard.NameOf(x))
	}
	if odd := shard.Odd(spec, shards); len(odd) > 0 {
		return []mysql.Finding{{Level: mysql.LevelWarning, Field: "shards", Reason: odd[0].Shown(spec.Sources) +
			" is named unlike the other tables, and its rows get keys too; if it is a copy, list it under skip_tables (--skip-tables)"}}
	}
	if numbered, isNarrower := spec.TableName().Numbered(names); isNarrower {
		return []mysql.Finding{{Level: mysql.LevelWarning, Field: "shards", Reason: fmt.Sprintf("the star would also match a copy of a table; "+
			"the pattern %s matches the same tables, and only numbered ones", numbered)}}
	}
	return nil
}

// tryShards reads the first rows. If most of them are also in other shards, the keys have to name their shard.
func (m Mappings) tryShards(ctx context.Context, found *mysql.Inspection) error {
	rule := found.Mapping
	rows, err := m.plannedRows(ctx, rule)
	if err != nil {
		return err
	}
	first, err := rows.ReadPart(ctx, rule, mysql.Part{}, nil, twinSampleRows)
	if err != nil || len(first.Rows) == 0 {
		return err
	}
	found.Sample = &first.Rows[0]

	var tuples [][]string
	for _, row := range first.Rows {
		isNew := !slices.ContainsFunc(tuples, func(tuple []string) bool { return slices.Equal(tuple, row.Key) })
		if row.Key != nil && isNew && rule.NeedsRow() {
			tuples = append(tuples, row.Key)
		}
	}
	twins, err := rows.(*shard.Tables).Twins(ctx, rule, tuples)
	if len(twins) == 0 {
		return err
	}

	level := mysql.LevelWarning
	if 2*len(twins) > len(tuples) {
		level = mysql.LevelError
	}
	example := slices.Min(slices.Collect(maps.Keys(twins)))
	found.Findings = append(found.Findings, mysql.Finding{Level: level, Field: "key", Example: example,
		Reason: fmt.Sprintf("%s, such as %s; if each shard has its own ids, put {shard} into the key", twins[example], example)})
	return nil
}

// compareShards is [TableChecks.compare] for a sharded mapping.
func (c *TableChecks) compareShards(ctx context.Context, record fsm.Mapping, spec mapping.Spec, was []mapping.Column) (*fsm.ObserveTable, error) {
	var shards []fsm.Shard
	c.log.View(func(s *fsm.State) { shards = s.Shards(record.Name) })
	fit := c.shards.Judge(ctx, spec, was, shards, record.Misfits, &c.shapes)
	c.renamed.Store(record.Name, fit.Renamed)

	// An adopted cache adapts when the migration has reached all shards. Until then, each that has the key columns is invalidated.
	fit.Followed = spec.KeepKeyForms(was, fit.Followed)
	if fit.Uniform != nil {
		if adapted := spec.Adapt(was, fit.Uniform); adapted.Changed == "" {
			fit.Followed, fit.Misfits = adapted, nil
		}
	}

	columns, inactive, err := storedAfter(record, fit.Followed)
	if err != nil {
		return nil, err
	}
	sameColumns := string(columns) == string(record.Columns)
	if sameColumns && slices.Equal(fit.Misfits, record.Misfits) {
		return nil, nil
	}

	var harm fsm.Harm
	if !sameColumns && fit.Need != "" {
		harm = fsm.CauseDescribed.With("the tables changed: " + fit.Need).AsNeed()
		if fit.KeepsKeys && fit.Inactive == "" { // the rows of a shard without a key column were not read
			harm.Damage = fsm.OfMigration
		}
	}

	found := observe.Shards(record, columns, fit.Misfits).WithNeed(harm)
	found.Inactive = inactive
	return &found, nil
}

// observeShards is [TableChecks.observe] for a sharded mapping. Its reader lists the tables, but a TRUNCATE does not show in that list.
func (c *TableChecks) observeShards(ctx context.Context, record fsm.Mapping) observe.Way {
	way := observe.Way{Name: api.WayBinlog}
	for _, source := range record.Sources {
		if c.Capture == nil {
			break
		}
		if filter := c.Capture.CaptureFilter(ctx, source); filter != "" {
			way.Doubt = "with " + filter + " on source " + source + ", the binary log may lack a shard or a TRUNCATE: remove that setting"
		}
	}
	return way
}
