package page

import (
	"bytes"
	"cmp"
	"fmt"
	"html/template"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/quiescehq/quiesce/internal/text"
)

// templates returns the layout with each screen as its "main". They are parsed at the first request, so that commands
// and nodes that never show the page do not pay for it.
var templates = sync.OnceValue(func() map[string]*template.Template {
	all := template.Must(template.New("").Funcs(template.FuncMap{
		"text": text.Escape, "span": span, "count": count, "state": state, "button": button, "pages": pages, "sides": sides, "advice": advice, "join": strings.Join,
		"spaced": func(s string) string { return strings.ReplaceAll(s, "_", " ") },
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
	case "alive", "ready", "complete", "succeeded", "done", "in_step", "equal", "format_only", "applied":
		b.Tone = "good"
	case "running", "repairing", "draining", "drained", "registered", "leaving":
		b.Tone = "busy"
	case "paused", "frozen", "read_only", "queued", "waiting", "incomplete", "behind", "unknown", "awaiting_approval", "not_comparable", "revoked":
		b.Tone = "warn"
	case "failed", "failing", "lost", "forced", "different", "stale", "missing", "wrong_type", "no_ttl", "dead", "orphan":
		b.Tone = "bad"
	}
	return b
}

// button returns what the template of that name needs. number is a grant's token or a ticket.
func button(name string, on any, number ...uint64) data {
	return data{"Do": name, "On": on, "Number": number, "Action": actions[name]}
}

// advice splits the next step of a Why into its words and the command at its end, if there is one.
func advice(next string) data {
	if at := strings.Index(": "+next, ": quiesce"); at >= 0 {
		return data{"Words": next[:at], "Command": next[at:]}
	}
	return data{"Words": next}
}

// side is one of two values, around the part in which they differ.
type side struct{ Title, Before, Differs, After string }

// sides returns a row's value and its key's. The parts that differ are whole words or numbers.
func sides(want, have string) []side {
	a, b := []rune(want), []rune(have)
	head, tail, shorter := 0, 0, min(len(a), len(b))
	for head < shorter && a[head] == b[head] {
		head++
	}
	for tail < shorter-head && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}
	inWord := func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '.' }
	for head > 0 && head < shorter && inWord(a[head-1]) {
		head--
	}
	for tail > 0 && inWord(a[len(a)-tail]) {
		tail--
	}
	split := func(title string, r []rune) side {
		return side{title, string(r[:head]), string(r[head : len(r)-tail]), string(r[len(r)-tail:])}
	}
	return []side{split("The table says", a), split("Redis has", b)}
}

// pages returns the links to the first and to the next page of a list, where there are such.
func pages(query url.Values, cursor string) data {
	out, kept := data{}, []string{"name", query.Get("name"), "prefix", query.Get("prefix")}
	if query.Get("cursor") != "" {
		out["First"] = cmp.Or(link("", kept...), "?")
	}
	if cursor != "" {
		out["Next"] = link("", append(kept, "cursor", cursor)...)
	}
	return out
}
