package page

import (
	"bytes"
	"cmp"
	"fmt"
	"html/template"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// templates returns the layout with each screen as its "main". They are parsed at the first request, so that commands
// and nodes that never show the page do not pay for it.
var templates = sync.OnceValue(func() map[string]*template.Template {
	all := template.Must(template.New("").Funcs(template.FuncMap{
		"text": text.Escape, "span": span, "count": count, "state": state, "button": button, "pages": pages, "sides": sides, "advice": advice, "headline": headline, "join": strings.Join,
		"spaced":    func(s string) string { return strings.ReplaceAll(s, "_", " ") },
		"multiline": multiline, "facts": facts, "indented": indented, "purpose": purpose, "deed": deed, "size": text.Size,
		"unchecked": explain.Unchecked, "evidence": explain.Evidence, "expiry": explain.Expiry,
		"differences": explain.Differences, "contains": slices.Contains[[]string],
		"reassures": explain.Reassures, "phrases": text.Phrases,
		"counted": text.Count, "backupFaults": explain.BackupFaults, "noBackups": explain.NoBackups,
	}).ParseFS(files, "templates/*.html"))
	sets := map[string]*template.Template{}
	for _, name := range slices.AppendSeq([]string{"sign-in", "refused"}, maps.Keys(screens)) {
		sets[name] = template.Must(template.Must(all.Clone()).Parse(`{{define "main"}}{{template "` + name + `" .}}{{end}}`))
	}
	return sets
})

// render returns the "document" or the "body" of a view.
func render(part string, v view) ([]byte, error) {
	var out bytes.Buffer
	err := templates()[v.Screen].ExecuteTemplate(&out, part, v)
	return out.Bytes(), err
}

// span formats milliseconds coarsely, so that a screen does not flicker.
func span(ms uint64) string {
	switch d := time.Duration(ms) * time.Millisecond; {
	case d < time.Second:
		return "<1 s"
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	default:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	}
}

// count formats a whole number with commas.
func count(n any) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// badge is a state as a word and a tone. The style sheet gives each tone a sign.
type badge struct{ Word, Tone string }

func state(name string) badge {
	b := badge{strings.ReplaceAll(name, "_", " "), "idle"}
	switch name {
	case "alive", "ready", "complete", "succeeded", "done", "in_step", "equal", "format_only", "applied", "answers":
		b.Tone = "good"
	case "running", "repairing", "draining", "drained", "registered", "leaving":
		b.Tone = "busy"
	case "paused", "frozen", "read_only", "queued", "waiting", "incomplete", "behind", "unknown", "awaiting_approval", "not_comparable", "revoked":
		b.Tone = "warn"
	case "failed", "failing", "lost", "forced", "different", "stale", "missing", "wrong_type", "no_ttl", "wrong_ttl", "dead", "orphan", "unreachable", "overdue":
		b.Tone = "bad"
	}
	return b
}

// button returns what the template of that name needs. number is that of a form.
func button(name string, on any, number ...uint64) data {
	return data{"Do": name, "On": on, "Number": number, "Action": actions[name]}
}

// advice splits the next step of a Why into its words and the command at its end, if there is one.
func advice(next string) data {
	words, command := text.FinalCommand(next)
	return data{"Words": words, "Command": command}
}

// headline splits a long explanation after its first clause, which is all that is printed in bold.
func headline(explanation string) data {
	const lineBytes = 100
	end := len(explanation)
	if at := endOfClause.FindStringIndex(explanation); at != nil && len(explanation) > lineBytes {
		end = at[0] + 1
	}
	return data{"Head": explanation[:end], "Rest": explanation[end:]}
}

var endOfClause = regexp.MustCompile(`[:;.] |, because `)

// multiline is text.Escape for a text of several lines, whose line breaks and tabs stay.
func multiline(s string) string {
	return outsideLayout.ReplaceAllStringFunc(s, text.Escape)
}

var outsideLayout = regexp.MustCompile(`[^\n\t]+`)

// purpose names a reconciliation by what it is for.
func purpose(p api.Reconciliation) string {
	switch {
	case p.FillMissing && p.Cause != "" && p.Counts.Equal+p.Counts.Stale == 0:
		return "first fill"
	case p.FillMissing:
		return "fill"
	}
	return strings.ReplaceAll(p.Mode, "_", " ")
}

// pages returns the number of a list's page, and the links to the first and to the next page, where there are such. position has
// further names and values for the link to the next page.
func pages(query url.Values, cursor string, position ...string) data {
	out, kept := data{}, []string{"name", query.Get("name"), "id", query.Get("id"), "prefix", query.Get("prefix")}
	number, _ := strconv.Atoi(query.Get("page")) // the first page has none
	number = max(1, number)
	if number > 1 || query.Get("cursor") != "" {
		out["First"] = cmp.Or(link("", kept...), "?")
	}

	if hasNext := cursor != "" || (len(position) > 0 && position[1] != ""); hasNext {
		out["Next"] = link("", slices.Concat(kept, position, []string{"cursor", cursor, "page", strconv.Itoa(number + 1)})...)
	}
	if len(out) > 0 {
		out["Number"] = number
	}
	return out
}
