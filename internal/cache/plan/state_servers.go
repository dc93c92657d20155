package plan

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// locate takes the flags that go with every kind of request, chooses the servers, and describes the tables.
func (d *stating) locate(ctx context.Context) (err error) {
	s := &d.spec
	s.Escape = cmp.Or(d.asked.Escape, s.Escape)
	s.Zone = cmp.Or(d.asked.Zone, s.Zone)
	if len(d.asked.IgnoreChanges) > 0 {
		s.IgnoreChanges = withoutEmpty(d.asked.IgnoreChanges)
	}
	s.AcceptSpellings = *cmp.Or(d.asked.AcceptSpellings, &s.AcceptSpellings)
	d.takeKeep()
	if len(d.asked.SkipTables) > 0 {
		s.SkipTables = withoutEmpty(d.asked.SkipTables)
	}

	if err := d.chooseServers(); err != nil {
		return err
	}
	if d.table, err = d.describe(ctx, cmp.Or(s.Table, d.name)); err != nil {
		return err
	}

	s.Database = d.table.Database
	s.Table = d.table.Name
	s.Sharded = d.table.Shards > 0 || len(s.Sources) > 0
	if d.table.LowerCase {
		*s = s.InLowerCase()
	}
	if err := d.checkSharded(); err != nil {
		return err
	}

	d.embedded = map[string]api.Table{}
	for i, e := range s.Embed {
		name, by := e.Table, ""
		if len(e.On) == 0 {
			name, by, _ = strings.Cut(e.Table, ":")
		}
		table, err := d.describeOther(ctx, name)
		if err != nil {
			return err
		}
		s.Embed[i].Table = table.Name
		d.joins = append(d.joins, by)
	}

	if err := d.locateParents(ctx); err != nil {
		return err
	}
	d.exclude = d.spellOut(d.exclude)
	d.sourceZone = d.Zones[s.Source]
	if d.typed && s.Zone == "" && d.sourceZone == "" && !d.isConfirmed {
		d.serverZone, err = d.Catalog.ServerZone(ctx, s.Source)
	}
	return err
}

// takeKeep adds the patterns of the request. A file that does not mention them leaves them as they are, because they protect data.
func (d *stating) takeKeep() {
	s := &d.spec
	isOpen := len(s.Keep) == 0 && !d.isConfirmed
	if isOpen && d.old != nil {
		s.Keep = d.old.Keep
	}

	if slices.Contains(d.asked.Keep, "") {
		s.Keep = nil
	}
	s.Keep = appendNew(s.Keep, withoutEmpty(d.asked.Keep))
}

// describeOther describes an embedded table or that of a parent, and keeps the description.
func (d *stating) describeOther(ctx context.Context, name string) (api.Table, error) {
	table, err := d.describe(ctx, name)
	switch {
	case err != nil:
		return table, err
	case table.Database != d.spec.Database:
		return table, invalid("table %s is in another database than %s; all tables of a cache must be in one", name, d.spec.TableName())
	case table.Shards > 0:
		return table, invalid("%s is a pattern; an embedded table or a parent must be one table", name)
	}
	d.embedded[table.Name] = table
	return table, nil
}

func (d *stating) describe(ctx context.Context, name string) (api.Table, error) {
	table, err := d.Catalog.TableFor(ctx, d.spec, mapping.TableName{Database: d.spec.Database, Table: name})
	if err == nil && table.View {
		err = invalid("%q is a view, whose changes MySQL does not report: cache its tables, and join them with --embed", table.Name)
	}
	return table, err
}

// chooseServers chooses source, target and way.
func (d *stating) chooseServers() (err error) {
	s := &d.spec
	if d.asked.Source != "" {
		s.Sources = nil
	}
	s.SetSources(d.asked.Sources)
	for _, source := range s.Sources {
		if _, err := d.chooseServer("source", source); err != nil {
			return err
		}
	}
	if s.Source, err = d.chooseServer("source", cmp.Or(d.asked.Source, s.Source)); err != nil {
		return err
	}

	if s.Target, err = d.chooseServer("target", cmp.Or(d.asked.Target, s.Target)); err != nil {
		return err
	}

	usual := cmp.Or(cmp.Or(d.Ways[s.Source]...), mapping.WayTrigger)
	if d.old != nil && !d.asked.Whole && (d.old.Way != "" || d.presentWay() == mapping.WayTrigger) {
		usual = d.presentWay()
	}
	s.Way = cmp.Or(d.asked.Way, s.Way, usual)
	if !slices.Contains(mapping.Ways, s.Way) {
		return invalid("the way must be binlog, trigger, outbox or direct, not %q", s.Way)
	}
	return nil
}

func (d *stating) presentWay() string {
	return cmp.Or(d.old.Way, UndeclaredWay(d.Tables.Way(d.record).Name))
}

// UndeclaredWay returns the way that a mapping without one would have to declare, for the way that its status shows.
func UndeclaredWay(shown string) string {
	if shown == api.WayTrigger {
		return mapping.WayTrigger
	}
	return mapping.WayOutbox
}

// chooseServer returns the named server, or else the only one that the caller may use. Among several, an entry gets the one that
// quiesce-node init has set up, so that a file keeps its meaning when the nodes get another. That never moves a cache.
func (d *stating) chooseServer(kind, named string) (string, error) {
	all, first, present := d.Targets, "cache", d.record.Target
	if kind == "source" {
		all, first, present = slices.Sorted(maps.Keys(d.Ways)), "main", d.record.Source
	}

	usable := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return d.permit(name) != nil })
	switch choices := strings.Join(usable, ", "); {
	case named != "" && d.permit(named) != nil:
		return "", d.permit(named)
	case len(all) == 0:
		return "", invalid("the nodes have no %[1]s: add one under %[1]ss in their configuration, see docs/configuration.md", kind)
	case len(usable) == 0:
		return "", d.permit(all[0])
	case named != "" && !slices.Contains(usable, named):
		return "", invalid("--%s: the nodes have no %[1]s %q; they have %s", kind, named, choices)
	case named != "" || len(usable) == 1:
		return cmp.Or(named, usable[0]), nil
	case !d.asked.Whole:
		return "", invalid("choose with --%s: the nodes have %s", kind, choices)
	case !slices.Contains(usable, first) || cmp.Or(present, first) != first:
		return "", invalid("name its %s, in the entry or at the top of the file; the nodes have %s", kind, choices)
	}
	return first, nil
}

// checkSharded refuses at once what a cache of several tables cannot have, before other checks stumble over it.
func (d *stating) checkSharded() error {
	switch {
	case !d.spec.Sharded:
	case d.spec.Way != mapping.WayBinlog:
		return invalid("a cache of several tables follows the binary log, and cannot have the way %s: a new table would have no triggers, "+
			"and an application's event does not name its table. Each source needs binlog.dsn in the nodes' configuration", d.spec.Way)
	case len(d.spec.Embed) > 0 || d.spec.Group != nil:
		return invalid("a cache of several tables cannot have embed or group")
	case len(d.spec.Parents) > 0:
		return invalid("a cache of several tables cannot have parents, because each change of one would have to be looked up in every shard")
	}
	return nil
}

// Survey advances a search for the keys in which an application caches a table. Without the name of a cache or a table, it
// is for all tables. permit is as for [Planner.Plan].
func (p *Planner) Survey(ctx context.Context, name string, asked api.SurveyRequest, permit func(server string) error) (api.Survey, error) {
	d := &stating{Planner: p, draft: &draft{name: name, record: p.stored(name)}, permit: permit}
	err := d.locateSurvey(ctx, &asked)
	if o, is := errors.AsType[*obstacle](err); is {
		return api.Survey{}, &mapping.InvalidError{Faults: []mapping.Fault{{Field: "body", Reason: o.Text}}}
	}
	if err != nil {
		return api.Survey{}, err
	}
	allDatabases := slices.Contains(p.Ways[asked.Source], mapping.WayBinlog) // no other way can follow their tables
	return p.Catalog.Survey(ctx, asked, allDatabases)
}

// locateSurvey completes the servers and the table of a request.
func (d *stating) locateSurvey(ctx context.Context, asked *api.SurveyRequest) (err error) {
	if asked.Target, err = d.chooseServer("target", cmp.Or(asked.Target, d.record.Target)); err != nil {
		return err
	}
	if asked.Source, err = d.chooseServer("source", cmp.Or(asked.Source, d.record.Source)); err != nil {
		return err
	}
	if asked.Table == "" && d.name == "" {
		return nil
	}
	d.spec.Source = asked.Source
	table, err := d.describe(ctx, cmp.Or(asked.Table, d.record.Table, d.name))
	if table.Shards > 0 {
		return invalid("a survey looks at one table, not at a pattern; name the keys of a sharded cache with --key, as in 't:{shard}:user:{id}'")
	}
	asked.Table = mapping.TableName{Database: table.Database, Table: table.Name}.String()
	return err
}
