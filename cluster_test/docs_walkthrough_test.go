package cluster_test

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

func TestDocs_CurlDrainsAnInstanceAsPrinted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	newCurlReader(t).follow("Register and drain an instance")
}

func TestDocs_CurlRepairsACacheAsPrinted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	place := services.Own(t)
	db := services.Open(t, place.MySQLDSN)
	services.Exec(t, db, "CREATE TABLE orders (id INT PRIMARY KEY, item VARCHAR(40), status VARCHAR(10))")
	services.Exec(t, db, "INSERT INTO orders VALUES (1, 'lamp', 'new'), (2, 'desk', 'new'), (3, 'chair', 'new')")
	_, redisPort, err := net.SplitHostPort(place.RedisAddr)
	if err != nil {
		t.Fatal(err)
	}
	r := newCurlReader(t, "--mysql", place.MySQLDSN, "--redis", place.RedisAddr)
	r.define(fmt.Sprintf(`redis-cli() { command %q -p %s "$@"; }`, services.RedisClient(t), redisPort))
	r.follow("Caches")
}

// curlReader runs the examples of docs/api.md on a development cluster. In the page's output, … stands for any text. It obeys the
// comments "from that answer" and "repeat until" as a person would.
type curlReader struct {
	t           *testing.T
	shell       harness.Shell
	page        string // with the address of the cluster
	definitions string // the functions and variables so far
	answer      string // the output of the last command
}

func newCurlReader(t *testing.T, flags ...string) *curlReader {
	dev := harness.Launch(t, filepath.Join(t.TempDir(), "log"), append([]string{"dev", "--port", "0"}, flags...)...)
	dev.AwaitOutput(t, "quiesce status")
	port := regexp.MustCompile(`QUIESCE_ADDRS=[\d.]+(:\d+)`).FindStringSubmatch(dev.Output())[1]
	page := strings.ReplaceAll(docText(t, "docs/api.md"), "localhost:7400", "localhost"+port)
	r := &curlReader{t: t, shell: harness.Shell{Dir: t.TempDir()}, page: page}
	r.define(regexp.MustCompile(`post\(\) .*`).FindString(page))
	return r
}

// follow runs the commands of a section and its subsections.
func (r *curlReader) follow(title string) {
	_, section, _ := strings.Cut(r.page, "\n## "+title+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```console\n\\$ (.*?)\n```").FindAllStringSubmatch(section, -1)
	if len(blocks) == 0 {
		r.t.Fatalf("docs/api.md has no commands under %q", title)
	}
	for _, block := range blocks {
		for step := range strings.SplitSeq(block[1], "\n$ ") {
			r.run(step)
		}
	}
}

func (r *curlReader) run(step string) {
	command, want, prints := strings.Cut(step, "\n")
	switch {
	case strings.Contains(command, "# from that answer"):
		r.copyFromAnswer(command)
	case !prints:
		r.define(command)
	case strings.Contains(command, "# repeat until"):
		harness.Eventually(r.t, harness.ReadyWithin, "the output of the page", func() error { return r.try(command, want) })
	default:
		if err := r.try(command, want); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *curlReader) define(line string) { r.definitions += line + "\n" }

// copyFromAnswer sets each variable of a command to the field of the same name in the last answer.
func (r *curlReader) copyFromAnswer(command string) {
	for _, assignment := range regexp.MustCompile(`(\w+)=`).FindAllStringSubmatch(command, -1) {
		name := assignment[1]
		field := regexp.MustCompile(`"` + strings.ToLower(name) + `":"?(\w+)`).FindStringSubmatch(r.answer)
		if field == nil {
			r.t.Fatalf("the answer %s has no field for %s", r.answer, name)
		}
		r.define(name + "=" + field[1])
	}
}

func (r *curlReader) try(command, want string) error {
	r.answer = r.shell.Must(r.t, r.definitions+command)
	r.t.Logf("$ %s\n%s", command, r.answer)
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(want), "…", ".*") + "$"
	if !regexp.MustCompile(pattern).MatchString(r.answer) {
		return fmt.Errorf("$ %s\nprints %s\nwant   %s", command, r.answer, want)
	}
	return nil
}
