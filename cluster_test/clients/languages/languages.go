package languages

import (
	"regexp"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// language has the shell commands that start the programs of one language. A client that is not an example has only a competitor.
type language struct{ name, example, compete string }

var languages = []language{
	{"Python", `python3 "$EXAMPLES/python/report.py"`, `env PYTHONPATH="$EXAMPLES/python" python3 "$COMPETITORS/compete.py"`},
	{"Node", `node "$EXAMPLES/node/report.mjs"`, `node "$COMPETITORS/compete.mjs"`},
	{"Java", `java -cp classes Report`, `java -cp classes Compete`},
	{"Careless", "", `node "$COMPETITORS/careless.mjs"`},
}

var exampleOutput = regexp.MustCompile(`^token (\d+): written\ntoken (\d+): written\ntoken (\d+): refused$`)

func (w *world) runExample(t harness.T, p *player) {
	w.Must(t, `mysql -e 'DROP DATABASE IF EXISTS shop'; mysql <"$EXAMPLES/schema.sql"`)
	output := w.With("QUIESCE_SOCKET="+p.socket).Must(t, p.example)
	tokens := exampleOutput.FindStringSubmatch(output)
	if tokens == nil || tokens[1] != tokens[3] {
		t.Fatalf("the example prints %q", output)
	}
	row := w.Must(t, `mysql -Ne 'SELECT runs, fence_token FROM reports' shop`)
	if want := "2\t" + tokens[2]; row != want {
		t.Errorf("the row is %q, want %q", row, want)
	}
}

func (w *world) judge(t harness.T, figures map[string]int) {
	var all []grant
	for _, p := range w.players {
		own := p.grants()
		if len(own) > 0 {
			figures["languages"]++
		}
		all = append(all, own...)
	}
	overlaps := overlapsIn(all)
	figures["grants"], figures["two_holders"] = len(all), len(overlaps)
	if len(overlaps) > 0 {
		t.Errorf("%d grants had a second holder; the first time, %s", len(overlaps), overlaps[0])
	}
}
