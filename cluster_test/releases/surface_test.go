package releases

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

var record = flag.String("record", "", "write the surface.txt of this commit")

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// surface is a set of lines, each with something that a program can rely on.
type surface map[string]bool

func (s surface) add(format string, args ...any) { s[fmt.Sprintf(format, args...)] = true }

func TestSurface_NothingThatWasReleasedIsGone(t *testing.T) {
	t.Parallel()
	if *record != "" {
		recordSurface(t, *record)
		return
	}
	present, quiesce := surfaceOf(t, harness.Root(t)), harness.Build(t, "", "cmd/quiesce")
	files, err := filepath.Glob("testdata/*/surface.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("recorded surfaces: %v, %v", files, err)
	}
	for _, file := range files {
		for line := range strings.Lines(string(read(t, file))) {
			line = strings.TrimSpace(line)
			command, isCommand := strings.CutPrefix(line, "command quiesce ")
			if !present[line] && !(isCommand && hidden(t, quiesce, strings.Fields(command))) {
				t.Errorf("%s had this, and it is gone or has changed: %s", filepath.Base(filepath.Dir(file)), line)
			}
		}
	}
}

func recordSurface(t *testing.T, commit string) {
	file := filepath.Join("testdata", commit, "surface.txt")
	if _, err := os.Stat(file); err == nil {
		t.Fatalf("%s exists, and a release is recorded only once", file)
	}
	lines := slices.Sorted(maps.Keys(surfaceOf(t, harness.Checkout(t, commit))))
	must(t, os.MkdirAll(filepath.Dir(file), 0o755))
	must(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}

func surfaceOf(t *testing.T, sources string) surface {
	s, node := surface{}, harness.Build(t, sources, "cmd/node")
	s.addAPI(t, node)
	s.addCommands(t, harness.Build(t, sources, "cmd/quiesce"), nil)
	for _, name := range nodeFlag.FindAllStringSubmatch(output(t, node, "-h"), -1) {
		s.add("flag quiesce-node -%s", name[1])
	}
	s.addGo(t, sources)
	s.addMetrics(t, sources)
	return s
}

// metricRow matches the name, the type and the labels of a metric. The table of an application's metrics has no column for labels.
var metricRow = regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (\\w+) \\|(?:([^|\\n]*)\\|.+\\|$)?")

// addMetrics adds the metrics of the manual. A test of cluster_test/deploy/monitoring holds that page to what the programs export.
func (s surface) addMetrics(t *testing.T, sources string) {
	for _, row := range metricRow.FindAllStringSubmatch(string(read(t, sources, "deploy/monitoring/metrics.md")), -1) {
		s.add("metric %s: %s", row[1], row[2])
		for _, label := range strings.Fields(strings.ReplaceAll(row[3], ",", " ")) {
			s.add("metric %s label %s", row[1], label)
		}
	}
}

var (
	nodeFlag    = regexp.MustCompile(`(?m)^  --?([\w-]+)`)
	commandFlag = regexp.MustCompile(`(?m)^ {2,6}(?:(-\w), )?(--[\w-]+)`)
	subcommand  = regexp.MustCompile(`(?m)^([a-z][\w-]*)\t`)
)

// output returns what a program prints, whatever its exit code is.
func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if len(out) == 0 {
		t.Fatalf("%s %v prints nothing: %v", program, args, err)
	}
	return string(out)
}

func (s surface) addCommands(t *testing.T, program string, path []string) {
	name := strings.Join(append([]string{"command quiesce"}, path...), " ")
	s[name] = true
	help := output(t, program, slices.Concat(path, []string{"--help"})...)
	_, flags, _ := strings.Cut(help, "\nFlags:\n")
	flags, _, _ = strings.Cut(flags, "\n\n")
	for _, names := range commandFlag.FindAllStringSubmatch(flags, -1) {
		if names[2] != "--help" {
			s[name+" "+names[2]], s[strings.TrimSpace(name+" "+names[1])] = true, true
		}
	}
	if !strings.Contains(help, " [command]\n") {
		return
	}
	for _, below := range subcommand.FindAllStringSubmatch(output(t, program, slices.Concat([]string{"__complete"}, path, []string{""})...), -1) {
		s.addCommands(t, program, slices.Concat(path, below[1:]))
	}
}

// hidden reports whether the program accepts a command, or the flag at its end, that its help does not list.
func hidden(t *testing.T, program string, words []string) bool {
	path, last := words[:len(words)-1], words[len(words)-1]
	help := func(more ...string) string {
		return output(t, program, slices.Concat(path, more, []string{"--help"})...)
	}
	if strings.HasPrefix(last, "-") {
		said := help(last + "=0")
		return strings.Contains(said, "Usage:") || strings.Contains(said, "invalid argument")
	}
	said := help(last)
	return strings.Contains(said, "Usage:") && said != help() // for an unknown command, it prints the help of its parent
}

type schema struct {
	Ref        string `json:"$ref"`
	Type       any
	Enum       []any
	Items      *schema
	Properties map[string]*schema
}

type message struct {
	Content map[string]struct{ Schema *schema }
	Headers map[string]json.RawMessage
}

type document struct {
	Paths map[string]map[string]struct {
		Parameters []struct {
			Name, In string
			Schema   *schema
		}
		RequestBody message
		Responses   map[string]message
	}
	Components struct{ Schemas map[string]*schema }
}

// addAPI adds what a running node describes. A test of httpapi holds the router to that description.
func (s surface) addAPI(t *testing.T, node string) {
	addr := harness.FreeAddr(t)
	harness.Exec(t, node, filepath.Join(t.TempDir(), "log"), nil, "-dev", "-http-addr", addr, "-peer-addr", harness.FreeAddr(t))
	var d document
	harness.Eventually(t, harness.ReadyWithin, "the API's document", func() error {
		answer, err := http.Get("http://" + addr + "/openapi.json")
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		return json.NewDecoder(answer.Body).Decode(&d)
	})
	for path, methods := range d.Paths {
		for method, op := range methods {
			route := "route " + strings.ToUpper(method) + " " + path
			s[route] = true
			for _, p := range op.Parameters {
				s.addSchema(route+" "+p.In+" "+p.Name, p.Schema)
			}
			s.addMessage(route+" takes", op.RequestBody)
			for status, answer := range op.Responses {
				if strings.HasPrefix(status, "2") {
					s.addMessage(route+" answers "+status, answer)
				}
			}
		}
	}
	for name, of := range d.Components.Schemas {
		s.addSchema("json "+name, of)
	}
}

func (s surface) addMessage(name string, m message) {
	for media, content := range m.Content {
		s.addSchema(name+" "+media, content.Schema)
	}
	for header := range m.Headers {
		s.add("%s header %s", name, header)
	}
}

func (s surface) addSchema(name string, of *schema) {
	switch {
	case of == nil:
		return
	case of.Ref != "":
		s.add("%s: %s", name, filepath.Base(of.Ref))
	default:
		s.add("%s: %v", name, of.Type)
	}
	for _, value := range of.Enum { // error codes are among them
		s.add("%s = %q", name, value)
	}
	s.addSchema(name+"[]", of.Items)
	for field, property := range of.Properties {
		s.addSchema(name+"."+field, property)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path ...string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return content
}
