package redisquiesce

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/internal/keytemplate"
	"github.com/quiescehq/quiesce/client/internal/statement"
)

// A typed cache compares itself with the cluster's declarations, and logs what is missing: at its start for its keys, and for each
// table when a load first reads it.

// tablesMax limits the tables that one typed cache asks about.
const tablesMax = 256

// declarationsWithin is how long the cluster may take to list its caches before a missing watermark is logged.
const declarationsWithin = 500 * time.Millisecond

// declaration is a cache of the cluster.
type declaration struct {
	api.MappingSpec
	name      string
	templates []string
	keyTypes  map[string]string
	ofParents ignoredColumns
}

// names reports whether the cache has the keys of a template, whatever it calls their columns.
func (d declaration) names(template string) bool {
	pattern := keytemplate.Pattern(template)
	return slices.ContainsFunc(d.templates, func(own string) bool { return keytemplate.Pattern(own) == pattern })
}

// follows reports whether the changes of a table make the cache remove keys.
func (d declaration) follows(table statement.Table) bool {
	inOtherDatabase := d.Database != "" && table.Database != "" && !matchesName(d.Database, table.Database)
	if d.Mode != modeInvalidate || inOtherDatabase {
		return false
	}
	return matchesName(d.Table, table.Name) ||
		slices.ContainsFunc(d.Parents, func(p api.MappingParent) bool { return matchesName(p.Table, table.Name) }) ||
		slices.ContainsFunc(d.Embed, func(e api.MappingEmbed) bool { return matchesName(e.Table, table.Name) })
}

const modeInvalidate = "invalidate"

// matchesName also takes the pattern of a sharded table.
func matchesName(declared, name string) bool {
	matches, _ := path.Match(strings.ReplaceAll(declared, "{n}", "[0-9]*"), name) // otherwise it is no pattern
	return matches || strings.EqualFold(declared, name)
}

// checkKeys logs if the cluster does not remove the keys on which the cache rests.
func (t *Typed[K, V]) checkKeys(caches []declaration) {
	const message = "nothing keeps a typed cache right, because "
	if t.cache.renamesKeys(t.cache.life) {
		t.warnOnce(message+errRenamed.Error(), "")
		return
	}
	if t.bound != nil {
		t.bound.isUndeclared.Store(!t.isDeclared(caches))
	}
	t.noteInvalidator(caches)

	for _, template := range t.o.dependsOn {
		if problem := t.problemOf(template, caches, func(d declaration) bool { return d.names(template) }); problem != "" {
			t.warnOnce(message+problem, "")
		}
	}
	if len(t.o.dependsOn) > 0 && !slices.ContainsFunc(caches, t.isOwn) {
		return
	}
	if problem := t.problemOf(t.template, caches, t.isOwn); problem != "" {
		t.warnOnce(message+problem, "")
	}
}

func (t *Typed[K, V]) isOwn(d declaration) bool { return slices.Contains(d.templates, t.template) }

// noteInvalidator tells the instance whose repair invalidates all values of the cache: that of its own keys, or else of a dependency.
func (t *Typed[K, V]) noteInvalidator(caches []declaration) {
	for _, template := range append([]string{t.template}, t.o.dependsOn...) {
		if at := slices.IndexFunc(caches, func(d declaration) bool { return d.Mode == modeInvalidate && d.names(template) }); at >= 0 {
			t.cache.app.NoteTypedCache(caches[at].name)
			return
		}
	}
}

// isDeclared reports whether the cluster knows any of the cache's keys. Until it does, the warnings of checkKeys say all that is needed.
func (t *Typed[K, V]) isDeclared(caches []declaration) bool {
	return slices.ContainsFunc(caches, func(d declaration) bool {
		return d.names(t.template) || slices.ContainsFunc(t.o.dependsOn, d.names) || slices.ContainsFunc(d.Prefixes, t.keys.Under)
	})
}

// problemOf returns why no cache removes the keys of a template and ends their leases, or "".
func (t *Typed[K, V]) problemOf(template string, caches []declaration, hasKeys func(declaration) bool) string {
	problem := fmt.Sprintf("no cache that this token can see covers %s. With the name of the table, run: quiesce cache adopt TABLE --key %s. "+
		"If a file declares your caches, add this line under caches instead, and run quiesce apply: TABLE: {adopt: [%s]}",
		template, quoteShell(template), quoteYAML(template))
	for _, d := range caches {
		guards := cmp.Or(d.GuardPrefix, guardPrefixDefault)
		switch named := hasKeys(d); {
		case !named && template == t.template && slices.ContainsFunc(d.Prefixes, t.keys.Under):
			problem = fmt.Sprintf("the cache %s removes its keys by a prefix, which lets a running load store an old value. %s", d.name,
				adviceFor(d.Source, statement.Table{Database: d.Database, Name: d.Table}))
		case !named:
		case d.Mode != modeInvalidate:
			problem = fmt.Sprintf("the cache %s writes other values under the keys %s. Choose another template, and adopt that", d.name, template)
		case guards != t.cache.o.guardPrefix:
			problem = fmt.Sprintf("the cache %s has other guards. Pass GuardPrefix(%q) to NewCache", d.name, guards)
		default:
			return ""
		}
	}
	return problem
}

func (t *Typed[K, V]) noteTable(source string, table statement.Table) {
	if t.tableCount.Load() >= tablesMax {
		return
	}
	if _, known := t.tables.LoadOrStore(table, true); known {
		return
	}
	t.tableCount.Add(1)

	if table.IsProcedure {
		t.warnOnce("a loader calls a stored procedure, whose tables are not checked; make sure that your Quiesce file covers them", table.Name,
			"procedure", table.Name)
		return
	}

	t.withDeclarations(func(caches []declaration) {
		t.noteInvalidator(caches) // its keys may have been adopted after its start
		switch {
		case !t.isDeclared(caches): // a later load asks again
			time.AfterFunc(askAgainAfter, func() {
				t.tableCount.Add(-1)
				t.tables.Delete(table)
			})
		case !t.covers(caches, table):
			t.uncovered.Add(1)
			t.warnOnce("a load reads a table whose changes remove none of its keys. "+t.adviseOn(caches, source, table), "", "table", table.Name)
		}
	})
}

func (t *Typed[K, V]) covers(caches []declaration, table statement.Table) bool {
	templates := t.o.dependsOn
	if slices.ContainsFunc(caches, t.isOwn) {
		templates = append([]string{t.template}, templates...)
	}
	return slices.ContainsFunc(caches, func(d declaration) bool { return d.follows(table) && slices.ContainsFunc(templates, d.names) })
}

// adviseOn returns the ways to cover a table, the most precise one first. Which one fits depends on how the table relates to the key, and
// only the author of the loader knows that.
func (t *Typed[K, V]) adviseOn(caches []declaration, source string, table statement.Table) string {
	var ways []string
	if at := slices.IndexFunc(caches, t.isOwn); at >= 0 {
		if unnamed := keytemplate.WithColumnsNamed(t.template, "COLUMN"); unnamed != t.template {
			ways = append(ways, fmt.Sprintf("If the table has the columns of the key, as a comment has the id of its post, adopt that key for it too, "+
				"with its own name for each COLUMN: %s_of_%s: {%s, adopt: [%s]}", nameFor(table), caches[at].name, settingsFor(source, table), quoteYAML(unnamed)))
		}
		ways = append(ways, fmt.Sprintf("If the cached row refers to one of its rows, as an article does to its author, add this to the cache %s: parents: [%s]",
			caches[at].name, quoteYAML(table.Name)))
	}

	if len(ways) == 0 {
		return adviceFor(source, table)
	}
	return strings.Join(ways, " | ") + " | Otherwise each change of the table has to invalidate all values. " + adviceFor(source, table)
}

// adviceFor returns the advice to depend on a whole table. The text has no double quotes, which a log would escape.
func adviceFor(source string, table statement.Table) string {
	return fmt.Sprintf("Pass redisquiesce.DependsOn(`any:%s`) to NewTyped, add this line under caches in your Quiesce file unless it is there, "+
		"and run quiesce apply: any_%[1]s: {%s, adopt: ['any:%[1]s']}", nameFor(table), settingsFor(source, table))
}

func nameFor(table statement.Table) string {
	return plainName(strings.TrimPrefix(table.Database+"."+table.Name, "."))
}

func settingsFor(source string, table statement.Table) string {
	settings := "table: " + quoteYAML(table.Name)
	if table.Database != "" {
		settings = "database: " + quoteYAML(table.Database) + ", " + settings
	}
	if source != "" {
		settings = "source: " + quoteYAML(source) + ", " + settings
	}
	return settings
}

var notPlain = regexp.MustCompile(`[^a-z0-9_]+`)

// plainName returns a text that can be a part of the name of a cache, and that differs for different tables.
func plainName(table string) string {
	const bytesMax = 48
	name := notPlain.ReplaceAllString(strings.ToLower(table), "_")
	if name == table && len(name) <= bytesMax {
		return name
	}
	return fmt.Sprintf("%.*s_%04x", bytesMax, name, uint16(crc32.ChecksumIEEE([]byte(table))))
}

func quoteShell(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

func quoteYAML(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// withDeclarations waits for the cluster in the background, and then calls check.
func (t *Typed[K, V]) withDeclarations(check func([]declaration)) {
	t.cache.inBackground(func(ctx context.Context) {
		t.cache.listing.Lock() // a cluster that is away gets one request at a time
		defer t.cache.listing.Unlock()
		for ctx.Err() == nil {
			caches, err := listDeclarations(ctx, t.cache.app.Client())
			if err == nil {
				check(caches)
				return
			}
			if !errors.Is(err, client.ErrUnavailable) && ctx.Err() == nil {
				t.warnOnce("cannot ask Quiesce whether it removes the keys of a typed cache", "", "error", err)
				return
			}
			_ = pause(ctx, askAgainAfter) // the loop looks at ctx
		}
	})
}

func listDeclarations(ctx context.Context, cluster *client.Client) (all []declaration, err error) {
	for query := (url.Values{}); ; {
		var page api.Mappings
		if err := cluster.Call(ctx, http.MethodGet, "/v1/mappings?"+query.Encode(), nil, &page); err != nil {
			return nil, err
		}
		for _, m := range page.Mappings {
			d := declaration{name: m.Name, keyTypes: m.KeyTypes, ofParents: ignoredColumns{m.IgnoredInParents, m.IgnoredIfNested}}
			_ = json.Unmarshal(m.Spec, &d.MappingSpec) // the fields that could be read are enough
			d.templates = membersOf(append(d.Keys, d.Key))
			all = append(all, d)
		}
		if page.Cursor == "" {
			return all, nil
		}
		query.Set("cursor", page.Cursor)
	}
}
