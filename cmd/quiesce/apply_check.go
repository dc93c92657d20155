package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// wayMendedWithin is the time that the leader gets to follow a table again, as it does after a migration.
const wayMendedWithin = 15 * time.Second

// checkRoom notes a fault if the new entries exceed a limit. Removals make no room for them, because they come last.
func (p *filePlan) checkRoom() {
	added := map[string]int{}
	for _, c := range p.changes {
		if c.Action == actionAdd {
			added[c.Kind]++
		}
	}
	check := func(kind string, left, limit int) {
		if added[kind] > left {
			p.faults = append(p.faults, usage("there is room for %d more %ss, and the plan adds %d: a cluster holds %d, "+
				"and the share of one access token is half of that; declare fewer, or remove some first", left, kind, added[kind], limit))
		}
	}
	check(kindCache, p.cluster.Caller.CachesLeft, fsm.MappingsMax)
	check(kindService, p.cluster.Caller.ServicesLeft, fsm.ServicesMax)
}

// checkRights refuses a plan of which the token could make only a part, because planning needs only the right to read.
func (p *filePlan) checkRights(context.Context) error {
	rights, _ := access.ParseAll(p.cluster.Caller.Rights) // rights from a newer version are ignored
	var missing []string
	for _, c := range p.changes {
		for _, name := range p.operatedBy(c) {
			if !rights.Cover(access.Operate, name) {
				missing = append(missing, access.Right{Level: access.Operate, Name: name}.String())
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	needed := strings.Join(slices.Compact(missing), " ")
	lack := fmt.Errorf("the token lacks rights for this plan; grant them with quiesce token allow NAME %s", needed)
	return p.refuseFile(&exitError{exitForbidden, lack})
}

// operatedBy returns the names for which a change needs the right operate.
func (p *filePlan) operatedBy(c *change) []string {
	names := append([]string{c.Name}, c.service.DependsOn...)
	switch {
	case c.service.Cleanup != nil:
		return append(names, c.service.Cleanup.Target)
	case c.cache != nil:
		return slices.Concat(names, c.cache.spec.AllSources(), []string{c.cache.spec.Target})
	case c.removal.keys:
		m, _ := p.mappingNamed(c.Name)
		return append(names, mapping.SpecOf(m.Spec).Target)
	}
	return names
}

func (p *filePlan) warn(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// checkSkippedFiles warns of the files in subdirectories, and refuses to remove an entry that has only moved into one.
func (p *filePlan) checkSkippedFiles() {
	if len(p.app.Skipped) == 0 {
		return
	}
	p.warn("Subdirectories are read only if you name them with -f, so the plan leaves out %s.", firstNames(p.app.Skipped))
	removals := slices.DeleteFunc(slices.Clone(p.changes), func(c *change) bool { return c.Action != actionRemove })
	if len(removals) == 0 {
		return
	}
	check := func(kind string, entry appfile.Entry) {
		if slices.ContainsFunc(removals, func(c *change) bool { return c.Kind == kind && c.Name == entry.Name }) {
			p.fault(entry.Place, usage("--prune would remove this entry, because its file is in a subdirectory; add it with -f, or delete the entry"))
		}
	}
	skipped, _ := appfile.Read(p.app.Skipped, nil) // they may be the files of other programs
	for _, c := range skipped.Caches {
		check(kindCache, c.Entry)
	}
	for _, s := range skipped.Services {
		check(kindService, s.Entry)
	}
}

// checkAbsentFiles warns of the entries whose file may have been deleted from a directory. They are not pruned, because they look
// the same as those of another team.
func (p *filePlan) checkAbsentFiles() {
	if !p.app.FromDirectory {
		return
	}
	byFile := map[string][]string{}
	add := func(kind, name, file string) {
		moves := slices.ContainsFunc(p.changes, func(c *change) bool { return c.Kind == kind && c.Name == name })
		if file != "" && !moves && !slices.Contains(p.app.Files, file) {
			byFile[file] = append(byFile[file], kind+" "+name)
		}
	}
	for _, m := range p.mappings {
		add(kindCache, m.Name, m.File)
	}
	for _, s := range p.services {
		add(kindService, s.Name, s.File)
	}
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		p.warn("No given file has the name %s, which has declared %s. If you have deleted it, apply a file with only that name, using --prune.",
			file, firstNames(byFile[file]))
	}
}

func hasBrokenWay(cache api.Cache) bool { return cache.Reason == api.CacheWayBroken }

// wrongCaches returns the caches of the files that have missed changes of their tables, or are missing them now.
func (p *filePlan) wrongCaches(ctx context.Context) ([]api.Cache, error) {
	if len(p.app.Caches) == 0 {
		return nil, nil
	}
	var all api.Caches
	err := p.call(ctx, http.MethodGet, "/v1/caches", nil, &all)
	return slices.DeleteFunc(all.Caches, func(cache api.Cache) bool {
		declared := slices.ContainsFunc(p.app.Caches, func(c appfile.Cache) bool { return c.Name == cache.Name })
		isWrong := hasBrokenWay(cache) || cache.State == api.CacheDifferent || cache.State == api.CacheRepairing
		return !declared || !isWrong
	}), err
}

// hidesRows reports whether the output may go to the log of a pipeline, which must not have rows or the names of keys.
func (p *filePlan) hidesRows() bool { return !p.asked.showRows && newScreen(p.out, "") == nil }

// withoutKeyNames replaces the explanations that may quote keys.
func withoutKeyNames(cache api.Cache) api.Cache {
	const hidden = ", and quiesce cache status has the details"
	switch cache.Reason {
	case api.CacheAwaitsApproval:
		cache.Why = "its repair awaits approval" + hidden
	case api.CacheChangesMissed:
		cache.Why = "it has missed changes" + hidden
	}
	return cache
}

func (p *filePlan) describeWrong(cache api.Cache) string {
	if p.hidesRows() {
		cache = withoutKeyNames(cache)
	}
	return strings.TrimSuffix("cache "+cache.Name+" is not in step: "+cache.Why+"; "+cache.Next, "; ")
}

func (p *filePlan) warnOfWrongCaches(ctx context.Context) error {
	wrong, err := p.wrongCaches(ctx)
	for _, cache := range wrong {
		p.warn("The %s", p.describeWrong(cache))
	}
	return err
}

// awaitWays names the caches that are wrong although they are declared as their files say. It returns an error if the changes of
// a table do not arrive.
func (p *filePlan) awaitWays(ctx context.Context) error {
	for began := time.Now(); ; {
		wrong, err := p.wrongCaches(ctx)
		if err != nil {
			return err
		}
		broken := slices.ContainsFunc(wrong, hasBrokenWay)
		if broken && time.Since(began) < wayMendedWithin && waitFor(ctx, nil) {
			continue
		}
		for _, cache := range wrong {
			p.say(p.describeWrong(cache))
		}
		if !broken {
			return nil
		}
		return advise(errors.New("the cluster has all entries, but the changes of a table do not reach its cache"), "see quiesce cache status")
	}
}
