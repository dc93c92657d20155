package cacheplan

import (
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

// shardsListedMax is the number of shards that the note of a plan names. The plan itself has all.
const shardsListedMax = 64

// takeShardSettings takes the sources and the skipped tables of the request.
func (d *draft) takeShardSettings() {
	if d.asked.Source != "" {
		d.spec.Sources = nil
	}
	d.spec.SetSources(d.spec.Sources)
	d.spec.SetSources(d.asked.Sources)
	if len(d.asked.SkipTables) > 0 {
		d.spec.SkipTables = slices.DeleteFunc(slices.Clone(d.asked.SkipTables), func(name string) bool { return name == "" })
	}
}

// checkSharded refuses at once what a cache of several tables cannot have, before other checks stumble over it.
func (d *draft) checkSharded() error {
	switch {
	case !d.spec.Sharded:
	case d.spec.Way != mapping.WayBinlog:
		return invalid("a cache of several tables follows the binary log, and cannot have the way %s: a new table would have no triggers, "+
			"and an application's event does not name its table. Each source needs binlog.dsn in the nodes' configuration", d.spec.Way)
	case len(d.asked.Embed)+len(d.spec.Embed) > 0 || d.spec.Group != nil:
		return invalid("a cache of several tables cannot have embed or group")
	}
	return nil
}

// defaultKeys returns the columns of which keys can be made if no template is given. Tenants with a database each have the same ids,
// so their keys name the shard.
func (d *draft) defaultKeys(table api.Table) [][]string {
	all := append([][]string{d.spec.PrimaryKey}, table.UniqueKeys...)
	if !d.spec.Sharded || !strings.Contains(d.spec.Database, "*") || len(d.spec.Prefixes) > 0 {
		return all
	}
	for i, columns := range all {
		all[i] = append([]string{mapping.ShardColumn}, columns...)
	}
	return all
}

// standInKey returns what a table without a primary key has in its place.
func (d *draft) standInKey(columns []mapping.Column, templates []string) []string {
	if !d.spec.Sharded {
		return mapping.StandInKey(templates, columns)
	}
	key := mapping.StandInKey(templates, append(slices.Clip(columns), mapping.ShardAsColumn()))
	key = slices.DeleteFunc(key, func(name string) bool { return name == mapping.ShardColumn })
	if len(key) == 0 {
		return mapping.StandInKey(nil, columns)
	}
	return key
}

func (d *draft) noteShards(names []string) {
	d.plan.Shards = names
	if len(names) == 0 {
		return
	}
	listed := names
	if len(names) > shardsListedMax {
		listed = slices.Concat(names[:shardsListedMax/2], []string{"…"}, names[len(names)-2:])
	}
	d.note("shards", "%s now, and new ones are added by themselves: %s", text.Count(uint64(len(names)), "table"), strings.Join(listed, ", "))
}
