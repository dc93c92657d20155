package schedule

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

// WholeMachine is the load of a job that runs alone.
const WholeMachine = -1

// endWithin is the time that an interrupted command has to end its servers.
const endWithin = time.Minute

// ErrInterrupted means that the context ended before all jobs had a result.
var ErrInterrupted = errors.New("interrupted; run the command again to go on with what has not passed")

// Job is a piece of work with one result.
type Job struct {
	Name string
	Load float64 // the CPUs that it keeps busy on average
	Run  func(context.Context) Result
}

// Run runs the jobs that have not passed yet, and prints a line when each starts and ends.
func (r *Record) Run(ctx context.Context, out io.Writer, jobs []Job) (err error) {
	waiting := slices.DeleteFunc(slices.Clone(jobs), func(job Job) bool { return r.HasPassed(job.Name) })
	began := time.Now().Add(-r.Took)
	var mu sync.Mutex // guards r, err and out

	sideBySide(waiting, float64(runtime.NumCPU()), func(job Job) {
		if ctx.Err() != nil {
			return
		}
		mu.Lock()
		fmt.Fprintf(out, "%5.1f min  started  %s\n", time.Since(began).Minutes(), job.Name)
		mu.Unlock()

		started := time.Now()
		result := job.Run(ctx)
		result.Took = time.Since(started)

		mu.Lock()
		defer mu.Unlock()
		r.Took = time.Since(began)
		if ctx.Err() == nil {
			r.Results[job.Name] = result
			fmt.Fprintf(out, "%5.1f min  %-7s  %s\n", r.Took.Minutes(), result.Verdict, job.Name)
		}
		err = errors.Join(err, r.save())
	})

	if ctx.Err() != nil {
		return ErrInterrupted
	}
	return err
}

// Command returns a command for a job. When the context ends, the command and its children get SIGTERM.
func Command(ctx context.Context, name string, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, name, arguments...)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGTERM) }
	command.WaitDelay = endWithin
	return command
}

// sideBySide calls run for each job in a goroutine of its own, and returns when all have ended. It always starts the first job
// that fits. A job that has more load than there are CPUs runs alone.
func sideBySide(waiting []Job, cpus float64, run func(Job)) {
	const rounding = 1e-6
	share := func(job Job) float64 {
		if job.Load == WholeMachine {
			return cpus
		}
		return min(job.Load, cpus)
	}

	ended := make(chan Job)
	free := cpus + rounding
	for running := 0; running+len(waiting) > 0; running-- {
		var later []Job
		for _, job := range waiting {
			if share(job) > free {
				later = append(later, job)
				continue
			}

			free -= share(job)
			running++
			go func() {
				run(job)
				ended <- job
			}()
		}

		waiting = later
		free += share(<-ended)
	}
}
