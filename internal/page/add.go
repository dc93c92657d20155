package page

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
	"github.com/quiescehq/quiesce/internal/util/yamlfile"
)

const (
	planMax      = 30 * time.Second // a plan reads rows and scans keys, so it gets more time than other calls
	nameBytesMax = 63
	topicWarning = "warning"
)

// sourceTables has the tables of one source, or why they are missing.
type sourceTables struct {
	Source  string
	Tables  api.Tables
	Caches  map[string][]string // by table
	Problem string
}

// tables is the first step of adding a cache. It reads MySQL and is audited, so it does not follow changes.
func tables(r *reader) data {
	r.still = true
	sources, targets := read[api.Sources](r, "/v1/sources"), read[api.Targets](r, "/v1/targets")
	if sources == nil || targets == nil {
		return nil
	}
	cached := cachesByTable(r)
	var all []sourceTables
	for _, source := range sources.Sources {
		found := sourceTables{Source: source.Name, Caches: cached[source.Name]}
		path := link("/v1/sources/"+segment(source.Name)+"/tables", "prefix", r.query.Get("prefix"))
		if !source.Reachable {
			found.Problem = joinPresent(": ", "The tables of "+source.Name+" cannot be read", source.Detail)
		} else if err := r.send(http.MethodGet, path, nil, &found.Tables); err != nil {
			found.Problem = words(err)
		}
		all = append(all, found)
	}
	return data{"Sources": all, "NoSource": len(all) == 0, "NoTarget": len(targets.Targets) == 0}
}

// cachesByTable returns the names of the present caches, by source and table.
func cachesByTable(r *reader) map[string]map[string][]string {
	found := read[api.Mappings](r, "/v1/mappings", "limit", examinedMax)
	if found == nil {
		return nil
	}
	caches := map[string]map[string][]string{}
	for _, m := range found.Mappings {
		if spec := decodeSpec(r, m.Spec); spec != nil {
			if caches[spec.Source] == nil {
				caches[spec.Source] = map[string][]string{}
			}
			table := tableName(spec)
			caches[spec.Source][table] = append(caches[spec.Source][table], m.Name)
		}
	}
	return caches
}

// plan is the second step: the settings of a cache, what they would do, and the button that confirms that. It reads a row
// and is audited, so it does not follow changes.
func plan(r *reader) data {
	r.still, r.patience = true, planMax
	source := r.query.Get("source")
	if source == "" || r.query.Get("table") == "" {
		r.note("Choose a table first.")
		return nil
	}

	table := ask[api.Table](r, link("/v1/sources/"+segment(source)+"/table", "name", r.query.Get("table")), nil)
	if table == nil {
		return nil
	}
	if r.query.Has("change") && !r.query.Has("key") && !showPresentSettings(r, table) {
		return nil
	}

	name, request, mistake := cacheRequest(r.query)
	out := data{"Name": name, "Table": table, "TableName": r.query.Get("table"), "Targets": read[api.Targets](r, "/v1/targets"), "Ways": waysOf(r, source)}
	out["Withheld"] = withheldColumns(table, nil, r.query)
	if mistake != "" {
		r.note(mistake)
		return out
	}

	found := ask[api.CachePlan](r, cachePath(name)+"/plan", request)
	inWordsOfThePage(found)
	switch {
	case found == nil:
		return out
	case found.Revision != 0 && !request.Adopt && !r.query.Has("change"): // the request would change that cache
		out["Exists"] = true
		return out
	}

	out["Plan"], out["Warnings"], out["Command"] = found, append(warningsOf(found), secretsNamed(table, request)...), addCommand(name, request)
	if len(found.Spec) > 0 {
		spec := decodeSpec(r, found.Spec)
		out["Spec"], out["Withheld"] = spec, withheldColumns(table, spec, r.query)
		if request.OwnsPrefix == nil {
			showOwnership(r.query, spec)
		}
	}
	if len(found.Obstacles) == 0 {
		out["Shown"] = fingerprint(found)
	}
	return out
}

func waysOf(r *reader, source string) []string {
	if found := read[api.Sources](r, "/v1/sources"); found != nil {
		if i := slices.IndexFunc(found.Sources, func(s api.Server) bool { return s.Name == source }); i >= 0 {
			return found.Sources[i].Ways
		}
	}
	return nil
}

// addCache is the third step. It plans the cache again, and adds it only if that is the plan that the viewer has seen. A
// setting, the table or Redis may have changed since; the viewer then gets the new plan.
func (p *Page) addCache(w http.ResponseWriter, r *http.Request) {
	call := p.door.caller(r)
	if call == nil {
		write(w, p.signInView("", ""))
		return
	}
	shown := r.PostFormValue("shown")
	if shown == "" {
		write(w, incompleteForm())
		return
	}

	settings := r.PostForm
	settings.Del("shown")
	again := "plan?" + settings.Encode()
	name, request, mistake := cacheRequest(settings)
	if mistake != "" {
		redirect(w, again)
		return
	}

	rd := &reader{ctx: r.Context(), call: call, patience: planMax}
	var now api.CachePlan
	if err := rd.send(http.MethodPost, cachePath(name)+"/plan", request, &now); err != nil {
		v := notDone(err, again)
		v.Title = "Not done" // a plan changes nothing, whatever its error
		write(w, v)
		return
	}

	addsAgain := now.Revision != 0 && !request.Adopt && !settings.Has("change")
	if addsAgain || len(now.Obstacles) > 0 || fingerprint(&now) != shown {
		redirect(w, again+"&changed=1")
		return
	}
	spec := decodeSpec(rd, now.Spec)
	if spec == nil {
		write(w, view{Screen: "refused", Title: "Not done", Problems: rd.problems, status: http.StatusBadGateway})
		return
	}

	// With the whole specification, nothing is left for the cluster to choose. With the revision, it changes no other cache.
	exact := api.CacheRequest{Spec: now.Spec, OwnsPrefix: &spec.OwnsPrefix, Revision: &now.Revision, Adopt: request.Adopt, Exclude: now.Excluded}
	if err := rd.send(http.MethodPut, cachePath(name), exact, nil); err != nil {
		write(w, notDone(err, again))
		return
	}

	done := "add"
	if len(now.Triggers) > 0 {
		done = "add-without-triggers"
	} else if now.Revision != 0 {
		done = "change"
	}
	redirect(w, link("cache", "name", name, "done", done))
}

func cachePath(name string) string { return "/v1/caches/" + segment(name) }

var notInName = regexp.MustCompile(`[^a-z0-9._-]+`)

// cacheRequest reads the settings of the form. If one is invalid, mistake says so in a sentence for the viewer.
func cacheRequest(form url.Values) (name string, request api.CacheRequest, mistake string) {
	request = api.CacheRequest{Source: form.Get("source"), Table: form.Get("table"), Target: form.Get("target"), Way: form.Get("way"),
		Key: strings.TrimSpace(form.Get("key")), Encoding: form.Get("encoding"), Exclude: form["exclude"]}
	name = cmp.Or(strings.TrimSpace(form.Get("name")), nameFor(request.Table))
	if !mapping.ValidName(name) {
		return name, request, badName
	}

	if request.Adopt = form.Has("template"); request.Adopt {
		request.Keys = templatesOf(form["template"])
		request.Prefixes = templatesOf(form["key_prefix"])
		request.MayBeAbsent = templatesOf(form["may_be_absent"])
		if len(request.Keys)+len(request.Prefixes) == 0 {
			return name, request, "Go back, and choose at least one template."
		}
	}

	if isTicked := form.Has("owns_prefix"); isTicked != form.Has("was_owned") {
		request.OwnsPrefix = &isTicked
	}
	unticked := slices.DeleteFunc(slices.Clone(form["was_excluded"]), func(name string) bool { return slices.Contains(request.Exclude, name) })
	if added := slices.Concat(unticked, form["include"]); len(added) > 0 {
		kept := []string{"*"}
		if form.Has("change") { // a star would also take the columns that nobody has ticked
			kept = form["was_cached"]
		}
		request.Columns = slices.Concat(kept, added)
	}
	if form.Has("change") { // the form has all of these settings, so what it leaves out is not kept
		request.TTLMs = new(int64(0))
	}

	if written := strings.TrimSpace(form.Get("ttl")); written != "" {
		ttl, err := yamlfile.ParseDuration(written)
		if err != nil || (ttl != 0 && ttl < time.Millisecond) {
			return name, request, badExpiry
		}
		request.TTLMs = new(ttl.Milliseconds())
	}
	return name, request, ""
}

const (
	badName = "Give the cache a name of 1 to 63 characters: lower-case letters a to z, digits, dots, dashes and underscores. " +
		"It must begin with a letter or a digit."
	badExpiry = "The expiry must be " + yamlfile.FormDuration + ". Leave it empty if the keys should never expire."
)

// nameFor returns the default name of a table's cache, as quiesce cache add chooses it.
func nameFor(table string) string {
	if mapping.ValidName(table) {
		return table
	}
	name := strings.Trim(notInName.ReplaceAllString(strings.ToLower(table), "_"), "._-")
	return name[:min(len(name), nameBytesMax)]
}

func warningsOf(p *api.CachePlan) (warnings []string) {
	for _, note := range p.Notes {
		if note.Topic == topicWarning {
			warnings = append(warnings, note.Text)
		}
	}
	return warnings
}

// secretsNamed returns a warning for each secret that the request names. A tick does that, and is made faster than a name is typed.
func secretsNamed(table *api.Table, request api.CacheRequest) (warnings []string) {
	for _, c := range table.Columns {
		if slices.Contains(request.Columns, c.Name) && mapping.NewColumn(c.Name, c.Type, c.Nullable).LooksSecret(table.Name) {
			warnings = append(warnings, "column "+c.Name+" looks secret, and everybody who can read Redis will be able to read it.")
		}
	}
	return warnings
}

// fingerprint identifies what a plan would do. It leaves out the sample, the estimates and the words of the notes, because
// those change with the rows.
func fingerprint(p *api.CachePlan) string {
	decisive, _ := json.Marshal([]any{p.Name, p.Revision, p.Spec, p.Schedules, p.Fills, p.Triggers, p.ChangedColumns, len(warningsOf(p))}) // it was read from JSON
	return fmt.Sprintf("%x", sha256.Sum256(decisive))
}

// addCommand returns the command line for a request.
func addCommand(name string, r api.CacheRequest) string {
	command := "quiesce cache add " + name
	flag := func(flag, value string) {
		if value != "" {
			command += " --" + flag + " " + text.Shell(value)
		}
	}

	if r.Adopt {
		command = "quiesce cache adopt " + text.Shell(r.Table)
		flag("name", name)
	}
	flag("source", r.Source)
	if !r.Adopt {
		flag("table", r.Table)
	}
	for _, template := range r.Keys {
		flag("key", template)
	}
	for _, prefix := range r.Prefixes {
		flag("prefix", prefix)
	}

	flag("target", r.Target)
	flag("way", r.Way)
	flag("key", r.Key)
	flag("encoding", r.Encoding)
	for _, column := range r.Columns {
		flag("columns", column)
	}
	for _, column := range r.Exclude {
		flag("exclude", column)
	}
	if r.TTLMs != nil {
		flag("ttl", (time.Duration(*r.TTLMs) * time.Millisecond).String())
	}
	if r.OwnsPrefix != nil {
		command += fmt.Sprint(" --owns-prefix=", *r.OwnsPrefix)
	}
	return command
}
