package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
)

// T has the methods of a test that the harness uses. Every testing.TB implements it, and Run creates one for programs.
type T interface {
	Name() string
	Helper()
	Log(args ...any)
	Logf(format string, args ...any)
	Error(args ...any)
	Errorf(format string, args ...any)
	Fatal(args ...any)
	Fatalf(format string, args ...any)
	Failed() bool
	Cleanup(func())
	TempDir() string
	Context() context.Context
}

// Run runs f like a test, for programs such as the demo and the benchmarks. It returns the failures, after all
// cleanups.
//
// When ctx ends, the context of T ends, and every wait of this package fails. Cleanups run in the reverse order, and
// their T.Context has not ended. What f logs is written to log. An interrupted program discards what its cleanups log.
func Run(ctx context.Context, name string, log io.Writer, f func(T)) error {
	dir, err := os.MkdirTemp("", "quiesce-"+name+"-")
	if err != nil {
		return err
	}
	built.open()
	defer built.close()
	p := &program{name: name, dir: dir, log: log}
	during, cancel := context.WithCancel(ctx)
	p.ctx = context.WithValue(during, programKey{}, true)
	p.do(func() { f(p) })
	cancel()
	p.mu.Lock()
	p.ctx = context.WithoutCancel(p.ctx)
	if errors.Is(ctx.Err(), context.Canceled) {
		p.log = io.Discard
	}
	p.mu.Unlock()
	for cleanup := p.lastCleanup(); cleanup != nil; cleanup = p.lastCleanup() {
		p.do(cleanup)
	}
	return errors.Join(append(p.failures, os.RemoveAll(dir))...)
}

// program implements T for Run.
type program struct {
	name string
	dir  string // deleted at the end

	mu       sync.Mutex
	ctx      context.Context
	log      io.Writer
	folders  int
	cleanups []func()
	failures []error
}

// programKey is the context key that marks the context of a program.
type programKey struct{}

// do runs a function in its own goroutine, which Fatal ends, and waits for it. A panic counts as a failure, so that
// cleanups run.
func (p *program) do(f func()) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer func() {
			if fault := recover(); fault != nil {
				p.Errorf("panic: %v\n%s", fault, debug.Stack())
			}
		}()
		f()
	}()
	<-ended
}

func (p *program) lastCleanup() (last func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.cleanups); n > 0 {
		last, p.cleanups = p.cleanups[n-1], p.cleanups[:n-1]
	}
	return last
}

func (p *program) fail(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = append(p.failures, errors.New(text))
}

func (p *program) print(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, _ = fmt.Fprintln(p.log, text) // there is no other place to report an error
}

func (p *program) Name() string                 { return p.name }
func (p *program) Helper()                      {}
func (p *program) Log(a ...any)                 { p.print(fmt.Sprint(a...)) }
func (p *program) Logf(format string, a ...any) { p.print(fmt.Sprintf(format, a...)) }

func (p *program) Error(a ...any)                 { p.fail(fmt.Sprint(a...)) }
func (p *program) Errorf(format string, a ...any) { p.fail(fmt.Sprintf(format, a...)) }
func (p *program) Fatal(a ...any)                 { p.Error(a...); runtime.Goexit() }
func (p *program) Fatalf(format string, a ...any) { p.Errorf(format, a...); runtime.Goexit() }

func (p *program) Failed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.failures) > 0
}

func (p *program) Cleanup(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cleanups = append(p.cleanups, f)
}

func (p *program) Context() context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ctx
}

func (p *program) TempDir() string {
	p.mu.Lock()
	p.folders++
	dir := filepath.Join(p.dir, strconv.Itoa(p.folders))
	p.mu.Unlock()
	if err := os.Mkdir(dir, 0o700); err != nil {
		p.Fatal(err)
	}
	return dir
}
