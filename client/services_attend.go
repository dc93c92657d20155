package client

import (
	"os"
)

// attend does the work of Run until Run is called, which may never happen: some programs join only to take locks. A
// signal unregisters the instance and ends the process. Any other reason to stop, such as an operator's drain, is
// followed by a drain as in Run, and by the end of the process with the exit code of Run.
func (a *App) attend() {
	defer close(a.attended)
	for {
		var why *StopError
		select {
		case <-a.life.Done():
			return
		case <-a.begun:
			return
		case why = <-a.signals.heard:
		case why = <-a.stops:
		}
		select {
		case <-a.turn:
		default: // Run was called at this moment
			a.early = why
			return
		}
		for why != nil {
			if why.Signal != nil {
				a.quit(why)
			}
			a.log.Info("draining without Run; the process exits afterwards")
			code, over, next := a.drainOn(why, &servers{})
			if over {
				os.Exit(code)
			}
			why = next // a signal that came while the drain was being undone
		}
		a.turn <- struct{}{}
	}
}

// quit informs the cluster and ends the process.
func (a *App) quit(why *StopError) {
	a.log.Info("exiting at once: Run was not called yet", "reason", why.Reason)
	a.stop()
	a.joined.Wait() // otherwise the answer to a running registration would be missed
	a.leaveEarly("")
	os.Exit(signalExit(why.Signal))
}
