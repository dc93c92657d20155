package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	formatTable = "table"
	formatJSON  = "json"
	formatYAML  = "yaml"
)

var formats = []string{formatTable, formatJSON, formatYAML}

func knownFormat(f string) bool { return slices.Contains(formats, f) }

// show prints an answer of the API: unchanged for programs, or with person for people.
func (c *cli) show(answer any, person func(io.Writer)) error {
	if c.format == formatTable {
		person(c.out)
		return nil
	}
	text, err := document(c.format, answer)
	if err != nil {
		return err
	}
	_, err = c.out.Write(text)
	return err
}

// document returns an answer as JSON or YAML.
func document(format string, answer any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(answer); err != nil || format == formatJSON {
		return text.Bytes(), err
	}
	return toYAML(text.Bytes())
}

// toYAML converts JSON to YAML, so that names, order and numbers are those of the API.
func toYAML(text []byte) ([]byte, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(escapedForYAML(text), &document); err != nil {
		return nil, err
	}
	unstyle(&document)
	return yaml.Dump(&document, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1)) // scripts expect a value on one line
}

// escapedForYAML escapes the characters that JSON may hold as they are, and that YAML refuses or reads as something else.
func escapedForYAML(document []byte) (out []byte) {
	for _, r := range string(document) {
		if r > '~' && r <= 0xffff && !unicode.IsPrint(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = append(out, string(r)...)
		}
	}
	return out
}

// unstyle removes JSON's braces and quotes. The encoder adds quotes where they are needed.
func unstyle(n *yaml.Node) {
	if !strings.ContainsFunc(n.Value, func(r rune) bool { return !unicode.IsPrint(r) }) { // only quotes keep every such text as it is
		n.Style = 0
	}
	for _, child := range n.Content {
		unstyle(child)
	}
}

// table prints columns for people.
type table struct {
	head []string
	rows [][]string
}

func (t *table) add(cells ...string) { t.rows = append(t.rows, cells) }

func (t *table) write(w io.Writer) {
	tabs := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range append([][]string{t.head}, t.rows...) {
		if row == nil {
			continue
		}
		for i, cell := range row {
			row[i] = orDash(plain(cell))
		}
		row[len(row)-1] = strings.TrimRight(row[len(row)-1], " ")
		fmt.Fprintln(tabs, strings.Join(row, "\t"))
	}
	_ = tabs.Flush() // if nobody reads the output any more, that is not our error
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// plain escapes characters in texts that others chose, such as values and owners. They could move the cursor, break
// lines or hide characters.
func plain(s string) string { return text.Escape(s) }

// nameText returns a name as people can type it, in quotes if it could be mistaken for another one.
func nameText(name string) string {
	shown := text.Escape(strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name))
	if shown == name && strings.TrimSpace(name) == name && name != "-" {
		return name
	}
	return `"` + shown + `"`
}

// argument returns a name as an argument of a suggested command. If it may begin with a dash, no flag must follow it.
func argument(name string) string {
	if strings.HasPrefix(name, "-") {
		return "-- " + text.Shell(name)
	}
	return text.Shell(name)
}

// span formats a duration with a suitable precision.
func span(ms uint64) string {
	d := time.Duration(ms) * time.Millisecond
	switch {
	case ms == 0:
		return "0s"
	case d < time.Second:
		return fmt.Sprintf("%dms", ms)
	case d < 10*time.Second:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case d < time.Hour:
		return d.Round(time.Second).String()
	}
	return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
}

func number[N int | uint64](n N) string { return fmt.Sprint(n) }

// spanIf is span, or "" for 0.
func spanIf(ms uint64) string {
	if ms == 0 {
		return ""
	}
	return span(ms)
}

// words returns a value of the API as people write it: awaiting_approval becomes "awaiting approval".
func words(value string) string { return strings.ReplaceAll(value, "_", " ") }

// predicate returns a state with the verb that it needs after the name of an instance, a rollout or a reconciliation.
func predicate(state string) string {
	switch state {
	case api.StateLeft, api.RolloutSucceeded, api.RolloutFailed:
		return "has " + state
	case api.StateForced:
		return "was forced to stop"
	case api.RolloutDraft:
		return "is a draft"
	}
	return "is " + state
}
