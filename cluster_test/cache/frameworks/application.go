package frameworks

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// framework is one of the applications.
type framework struct {
	name     string // of its interpreter and its cache
	program  string // in apps
	call     string // its use of the cache, as the manual shows it
	template string
	target   string
	readable bool // Quiesce compares its values
}

var frameworks = []framework{
	{"django", "django/shop.py", `cache.get_or_set(f"product:{id}", lambda: load_product(id))`, ":1:product:{id}", "cache", false},
	{"laravel", "laravel/shop.php", `Cache::remember("product:$id", 3600, fn () => $loadProduct($id))`,
		"laravel_database_laravel_cache:product:{id}", "laravel", true},
	{"rails", "rails/shop.rb", `Rails.cache.fetch("product/#{id}", expires_in: 3600) { load_product.call(id) }`, "product/{id}", "cache", false},
	{"node", "node/shop.cjs", "await cache.wrap(`product:${id}`, () => loadProduct(id), 3_600_000)", "product:{id}", "cache", true},
}

func (f framework) source() string {
	return filepath.Join("cluster_test", "cache", "frameworks", "apps", f.program)
}

// worker is one process of an application. It answers one request at a time.
type worker struct {
	in     io.Writer
	out    *bufio.Reader
	errors *atomic.Int64
}

func (w *world) startWorker(f framework, errors *atomic.Int64) *worker {
	return w.startProgram(f.name, f.source(), errors)
}

// startProgram runs a source file with the interpreter of a framework.
func (w *world) startProgram(framework, source string, errors *atomic.Int64, variables ...string) *worker {
	interpreter := filepath.Join(os.Getenv("QUIESCE_FRAMEWORKS"), framework)
	cmd := exec.CommandContext(w.t.Context(), interpreter, filepath.Join(harness.Root(w.t), source))
	cmd.Env = append(os.Environ(), "PRIMARY_PORT="+w.primary.port(), "REPLICA_PORT="+w.replica.port(), "REDIS="+w.redis.Addr)
	cmd.Env = append(cmd.Env, variables...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	must(w.t, err)
	out, err := cmd.StdoutPipe()
	must(w.t, err)
	must(w.t, cmd.Start())
	w.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended with the context
		_ = cmd.Wait()
	})
	return &worker{in: in, out: bufio.NewReader(out), errors: errors}
}

// reading is the answer to one request.
type reading struct {
	id      int
	at      time.Time // when the request was sent
	hit     bool
	version int // 0 after an error
}

func (w *worker) ask(kind string, id int, pause time.Duration) reading {
	r := reading{id: id, at: time.Now()}
	var line, outcome string
	_, err := fmt.Fprintln(w.in, kind, id, pause.Milliseconds())
	if err == nil {
		line, err = w.out.ReadString('\n')
	}
	if err == nil {
		_, err = fmt.Sscan(line, &outcome, &r.version)
	}
	if err != nil {
		if w.errors.Add(1) < 10 {
			fmt.Fprintf(os.Stderr, "%s %d: %v: %s\n", kind, id, err, line)
		}
		time.Sleep(pause) // a process that has ended fails at once
	}
	r.hit = outcome == "hit"
	return r
}
