package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/textfile"
)

// The kinds and actions of a change.
const (
	kindCache   = "cache"
	kindService = "service"

	actionAdd    = "add"
	actionChange = "change"
	actionRemove = "remove"
)

// change is what happens to one cache or service.
type change struct {
	Kind   string          `json:"kind"`
	Name   string          `json:"name"`
	Action string          `json:"action"`
	Notes  []api.CacheNote `json:"notes,omitempty"`

	place    string
	secret   string // see appfile.Cache
	cache    *addition
	isCostly bool // see the function
	service  api.PutService
	removal  removalAsked
	begun    *begunRemoval

	schedule *api.PutSchedule // that the entry declares
}

func (c *change) note(topic, text string) {
	c.Notes = append(c.Notes, api.CacheNote{Topic: topic, Text: text})
}

// filePlan has the changes that make the cluster what some files say, in the order in which they are made.
type filePlan struct {
	*cli
	asked applyAsked
	app   appfile.App
	inventory
	cluster api.Cluster

	changes   []*change
	unchanged int
	unnoted   []*addition // unchanged caches whose exclusions the cluster does not have yet
	dropped   []string    // what the files no longer have, if it is not removed
	warnings  []string
	faults    []error
	dsns      map[string]string // by source
	schemas   openSchemas
}

// inventory has the caches and services of the cluster.
type inventory struct {
	mappings  []api.Mapping
	services  []api.Service
	schedules map[string]api.PutSchedule // by cache
}

func (c *cli) takeInventory(ctx context.Context) (inventory, error) {
	mappings, _, err := collect(ctx, c, "/v1/mappings", url.Values{}, true, func(l *api.Mappings) (*api.Page, *[]api.Mapping) { return &l.Page, &l.Mappings })
	if err != nil {
		return inventory{}, err
	}
	services, _, err := collect(ctx, c, "/v1/services", url.Values{}, true, func(l *api.Services) (*api.Page, *[]api.Service) { return &l.Page, &l.Services })
	if err != nil {
		return inventory{}, err
	}
	schedules, err := c.schedulesByCache(ctx)
	return inventory{mappings.Mappings, services.Services, schedules}, err
}

// planFiles reads the files and plans all entries. It changes nothing.
func (c *cli) planFiles(ctx context.Context, asked applyAsked) (*filePlan, error) {
	switch {
	case len(asked.files) == 0:
		return nil, usage("name a file with -f; quiesce export prints one for what the cluster has")
	case asked.keys && !asked.prune:
		return nil, usage("--keys removes the keys of the caches that --prune removes, so it needs that flag")
	}

	app, err := appfile.Read(asked.files, os.Stdin)
	if err != nil {
		return nil, c.refuseFile(usage("%w", err))
	}
	if asked.prune && len(app.Files) == 0 {
		return nil, usage("--prune removes what a file of the same name has declared, so the file needs a line such as name: shop")
	}

	// Checks on distant servers take seconds, and the leader would begin them anew for a second attempt.
	c.firstAttempt = c.timeout * 2 / 3

	p := &filePlan{cli: c, asked: asked, app: app, dsns: map[string]string{}, schemas: openSchemas{}}
	if p.inventory, err = c.takeInventory(ctx); err != nil {
		return nil, err
	}
	if err := c.call(ctx, http.MethodGet, "/v1/cluster", nil, &p.cluster); err != nil {
		return nil, err
	}
	if p.cluster.Caller == nil {
		return nil, errors.New("the nodes do not say what this access token may do")
	}

	if err := inTurn(ctx, p.planServices, p.planCaches, p.planRemovals); err != nil {
		return nil, err
	}

	p.checkRoom()
	p.checkSkippedFiles()
	p.checkAbsentFiles()
	return p, c.refuseFile(p.faults...)
}

// refuseFile returns one error for the mistakes in a file, with the exit code of the first. It prints them if there are several.
func (c *cli) refuseFile(faults ...error) error {
	if len(faults) == 0 {
		return nil
	}
	var lines []string
	for _, fault := range faults {
		lines = append(lines, strings.Split(fault.Error(), "\n")...)
	}
	summary := strings.Join(lines, "; ")
	if len(lines) > 1 && c.format == formatTable {
		for _, line := range lines {
			c.say(line)
		}
		summary = fmt.Sprintf("there are %d problems", len(lines))
	}
	return advise(&exitError{exitCodeOf(faults[0]), errors.New(summary)}, "nothing was changed")
}

func (p *filePlan) fault(place string, err error) {
	p.faults = append(p.faults, &exitError{exitCodeOf(err), fmt.Errorf("%s: %s", place, strings.ReplaceAll(withAdvice(err), "\n", "; "))})
}

// noteFile adds to a change that its entry gets another file, and refuses one that belongs to a file which was not given.
func (p *filePlan) noteFile(c *change, entry appfile.Entry, present string) {
	changes := len(c.Notes) > 0 || (c.cache != nil && !c.cache.plan.Unchanged)
	switch {
	case entry.File == present:
	case entry.File == "" && !changes: // as in the export of several files
	case present != "" && !slices.Contains(p.app.Files, present) && !p.asked.takeOver:
		p.fault(entry.Place, fmt.Errorf("the file with the name %s has declared it; if it has moved to this one, add --take-over", present))
	case entry.File == "":
		c.note("file", "this file has no name, so it still belongs to the file with the name "+present)
	case c.Action == actionChange:
		c.note("file", "from now on it belongs to the file with the name "+entry.File)
	}
}

func (p *filePlan) planServices(ctx context.Context) error {
	ordered, err := appfile.InOrder(p.app.Services, p.services)
	if err != nil {
		p.faults = append(p.faults, usage("%w", err))
	}

	for _, s := range ordered {
		c := &change{Kind: kindService, Name: s.Name, Action: actionAdd, service: s.Request}
		present := api.Service{MinReadyMs: api.MinReadyDefaultMs, RestartWaitMs: api.RestartWaitDefaultMs, LostWaitMs: api.LostWaitDefaultMs}
		if at := slices.IndexFunc(p.services, func(x api.Service) bool { return x.Name == s.Name }); at >= 0 {
			c.Action = actionChange
			present = p.services[at]
		}

		for _, changed := range s.Changes(present) {
			c.note("setting", changed)
		}
		p.noteFile(c, s.Entry, present.File)
		if c.Action == actionChange && len(c.Notes) == 0 {
			p.unchanged++
			continue
		}

		if cleanup := s.Request.Cleanup; cleanup != nil {
			if err := p.requireTarget(ctx, cleanup.Target); err != nil {
				p.fault(s.Place, err)
			}
		}
		p.changes = append(p.changes, c)
	}
	return nil
}

func (c *cli) requireTarget(ctx context.Context, name string) error {
	var all api.Targets
	if err := c.call(ctx, http.MethodGet, "/v1/targets", nil, &all); err != nil {
		return err
	}
	if !slices.ContainsFunc(all.Targets, func(s api.Server) bool { return s.Name == name }) {
		return usage("the nodes have no target %q; quiesce target ls lists theirs", name)
	}
	return nil
}

func (p *filePlan) planCaches(ctx context.Context) error {
	planned := make([]*addition, len(p.app.Caches))
	faults := make([]error, len(planned))
	said := time.Now()

	for done, size := 0, plansAtFirst; done < len(planned); {
		began := time.Now()
		group := firstGroup(p.app.Caches[done:], size, isCostly)
		var requests sync.WaitGroup
		for i, entry := range group {
			requests.Go(func() { planned[done+i], faults[done+i] = p.planCache(ctx, entry) })
		}
		requests.Wait()
		if at := slices.IndexFunc(faults, silent); at >= 0 {
			return faults[at]
		}

		// The servers are hardly asked about an unchanged or a faulty entry, so its time says nothing about the next ones.
		isQuick := func(a *addition) bool { return a == nil || a.plan.Unchanged }
		if len(group) == size && !slices.ContainsFunc(planned[done:done+size], isQuick) {
			size = nextPlanSize(size, time.Since(began), p.timeout)
		}

		done += len(group)
		if time.Since(said) > progressAfter && done < len(planned) {
			said = time.Now()
			p.say(fmt.Sprintf("checked %d of %d caches", done, len(planned)))
		}
	}

	for i, entry := range p.app.Caches {
		if faults[i] != nil {
			p.fault(entry.Place, faults[i])
		} else {
			p.addCache(entry, planned[i])
		}
	}
	return nil
}

func (p *filePlan) mappingNamed(name string) (api.Mapping, bool) {
	at := slices.IndexFunc(p.mappings, func(m api.Mapping) bool { return m.Name == name })
	if at < 0 {
		return api.Mapping{}, false
	}
	return p.mappings[at], true
}

func (p *filePlan) planCache(ctx context.Context, entry appfile.Cache) (*addition, error) {
	request := entry.Request
	request.TakeOver = p.asked.takeOver
	request.Beside = p.app.Beside(entry)
	hidesRows := p.hidesRows()
	request.NoRows = hidesRows

	a := &addition{cli: p.cli, name: entry.Name, entry: &request, hidesRows: hidesRows, schemas: p.schemas}
	a.asked = cacheAsked{noSchedule: request.NoSchedule,
		force: request.Force, overwrite: request.Overwrite, adopt: request.Adopt, takeOver: request.TakeOver,
		literalPrefixes: request.LiteralPrefixes}
	if present, exists := p.mappingNamed(entry.Name); exists {
		a.old = new(mapping.SpecOf(present.Spec))
	}

	if err := p.post(ctx, cachePath(a.name)+"/plan", request, &a.plan); err != nil {
		return nil, err
	}
	if size := len(a.plan.Spec); size > api.SpecBytesMax {
		return nil, usage("with its defaults, the mapping has %d bytes, and may have at most %d; list fewer columns", size, api.SpecBytesMax)
	}
	if len(a.plan.Obstacles) == 0 {
		return a, a.takeSpec()
	}

	var texts []string
	for _, o := range a.plan.Obstacles {
		texts = append(texts, strings.TrimSuffix(o.Text+". "+o.Next, ". "))
	}
	if a.plan.Obstacles[0].Code == api.ObstacleInvalid {
		return nil, usage("%s", strings.Join(texts, "; "))
	}
	return nil, errors.New(strings.Join(texts, "; "))
}

func (p *filePlan) addCache(entry appfile.Cache, a *addition) {
	c := &change{Kind: kindCache, Name: a.name, Action: actionAdd, cache: a, place: entry.Place, secret: entry.DSNSecret, isCostly: isCostly(entry)}
	present, exists := p.mappingNamed(a.name)
	if exists {
		c.Action = actionChange
	}

	p.planSchedule(c, entry.Schedule)
	p.noteFile(c, entry.Entry, present.File)
	if a.plan.Unchanged {
		for _, note := range a.plan.Notes {
			p.warnings = append(p.warnings, "Warning on the cache "+a.name+": "+note.Text+".")
		}
	}

	if a.plan.Unchanged && len(c.Notes) == 0 {
		p.unchanged++
		if a.plan.Remembers {
			p.unnoted = append(p.unnoted, a)
		}
		return
	}

	for _, other := range p.changes {
		if other.cache != nil && a.conflictsWith(other.cache) {
			p.fault(entry.Place, usage("it can have the same keys as the cache %s; give one of them another key", other.Name))
		}
	}
	p.changes = append(p.changes, c)
}

// conflictsWith reports whether two planned caches have keys in common that one of them writes. The cluster has compared each
// only with the caches that exist.
func (a *addition) conflictsWith(other *addition) bool {
	onlyRemove := a.spec.Mode == mapping.Invalidate && other.spec.Mode == mapping.Invalidate
	if onlyRemove || a.spec.Target != other.spec.Target {
		return false
	}
	return slices.ContainsFunc(a.plan.KeyForms, func(own api.KeyForm) bool {
		return slices.ContainsFunc(other.plan.KeyForms, func(form api.KeyForm) bool { return mapping.KeySpace(own).Meets(mapping.KeySpace(form)) })
	})
}

// planRemovals finds what the files have declared earlier, and no longer have.
func (p *filePlan) planRemovals(ctx context.Context) error {
	isDropped := func(kind, name, file string, declared bool) bool {
		dropped := !declared && slices.Contains(p.app.Files, file)
		if dropped && !p.asked.prune {
			p.dropped = append(p.dropped, kind+" "+name)
		}
		return dropped && p.asked.prune
	}

	for _, m := range p.mappings {
		declared := slices.ContainsFunc(p.app.Caches, func(c appfile.Cache) bool { return c.Name == m.Name })
		if isDropped(kindCache, m.Name, m.File, declared) {
			p.changes = append(p.changes, removalOf(m, p.asked.keys))
		}
	}
	if err := p.noteFormerKeys(ctx); err != nil {
		return err
	}

	for _, s := range p.services {
		declared := slices.ContainsFunc(p.app.Services, func(x appfile.Service) bool { return x.Name == s.Name })
		if !isDropped(kindService, s.Name, s.File, declared) {
			continue
		}
		if len(s.Live) > 0 {
			p.fault("service "+s.Name, errors.New("it cannot be removed while it has instances; stop them first, or leave out --prune"))
		}
		p.changes = append(p.changes, &change{Kind: kindService, Name: s.Name, Action: actionRemove})
	}
	return nil
}

// noteFormerKeys lists the former keys that go with the keys of the removed caches.
func (p *filePlan) noteFormerKeys(ctx context.Context) error {
	if !slices.ContainsFunc(p.changes, func(c *change) bool { return c.removal.keys }) {
		return nil
	}

	all, err := p.remover().FindFormerKeys(ctx, false)
	for _, c := range p.changes {
		for _, former := range all {
			if c.removal.keys && former.Cache == c.Name && former.WhyStay == "" {
				c.note("keys", "so are the former keys "+former.String())
			}
		}
	}
	return err
}

// removalOf returns the change that removes a cache. Even with keys, it removes only keys that Quiesce has written.
func removalOf(m api.Mapping, keys bool) *change {
	spec := mapping.SpecOf(m.Spec)
	c := &change{Kind: kindCache, Name: m.Name, Action: actionRemove}
	which := strings.Join(spec.KeyPatterns(), ", ") + " in " + spec.Target
	switch {
	case spec.Mode != mapping.WriteThrough:
		c.note("keys", which+" stay, because your application writes them")
	case !keys:
		c.note("keys", which+" stay, and are no longer updated; --keys removes them")
	case !spec.OwnsPrefix:
		c.note("keys", which+" stay, because other programs may have such keys; if they have none, first run quiesce cache rm "+
			m.Name+" --keys --owns-prefix")
	default:
		c.note("keys", which+" are removed")
		c.removal.keys = true
	}
	return c
}

// prove makes the checks that need the operator's MySQL account, or a long scan of Redis.
func (p *filePlan) prove(ctx context.Context) error {
	defer p.schemas.close() // the user may take long to answer, and the address may lead to another server by then

	var caches []*addition
	for _, c := range p.changes {
		var err error
		switch {
		case c.Kind == kindCache && c.Action == actionRemove:
			c.place = "cache " + c.Name
			err = p.proveRemoval(ctx, c)
		case c.cache != nil && !c.cache.plan.Unchanged:
			caches = append(caches, c.cache)
			err = p.proveCache(ctx, c)
		}
		if err != nil {
			p.fault(c.place, err)
		}
		if exitCodeOf(err) == exitUsage && err != nil { // the account is missing for all others too
			break
		}
	}

	if err := p.refuseFile(p.faults...); err != nil {
		return err
	}
	return p.scanPrefixes(ctx, caches)
}

func (p *filePlan) proveCache(ctx context.Context, c *change) (err error) {
	a := c.cache
	hadTriggers := a.old != nil && p.hasTriggers(ctx, a.name)
	if a.spec.Way != mapping.WayTrigger && !hadTriggers {
		return nil
	}

	if a.asked.dsn, err = p.dsnFor(a.spec.Source, c.secret); err != nil {
		return err
	}
	return a.proveTriggers(ctx)
}

func (p *filePlan) proveRemoval(ctx context.Context, c *change) (err error) {
	c.removal.keepTriggers = !p.hasTriggers(ctx, c.Name)
	if c.removal.keepTriggers {
		return nil
	}
	c.note("triggers", "are dropped")
	m, _ := p.mappingNamed(c.Name)
	source, err := p.sourceNamed(ctx, mapping.SpecOf(m.Spec).Source)
	if err != nil {
		return err
	}
	if c.removal.dsn, err = p.dsnFor(source.Name, ""); err != nil {
		return err
	}
	schema, err := p.openSchema(ctx, c.removal.dsn, source)
	if err != nil {
		return err
	}
	return schema.Close()
}

// dsnFor returns the operator's account for a source. It asks at most once for each.
func (p *filePlan) dsnFor(source, secret string) (dsn string, err error) {
	const dsnBytesMax = 64 << 10
	if secret != "" && p.asked.secrets != "" {
		content, err := textfile.Read(filepath.Join(p.asked.secrets, secret), dsnBytesMax)
		p.dsns[source] = strings.TrimSpace(string(content))
		return p.dsns[source], err
	}
	if p.dsns[source] == "" {
		p.dsns[source], err = p.operatorDSN(p.asked.dsn)
	}
	return p.dsns[source], err
}
