package stopping

import "syscall"

// stop is a case: a way to stop a program, or a moment at which it is stopped.
type stop struct {
	name  string
	short bool // takes a few seconds, and runs with all tests
	play  func(*world)
}

// These are exit codes. A program that does not handle a signal ends with 128 plus the number of the signal. The SDK
// returns leftovers if work was cut off.
const (
	byHangup    = 128 + int(syscall.SIGHUP)
	byInterrupt = 128 + int(syscall.SIGINT)
	byTerm      = 128 + int(syscall.SIGTERM)
	leftovers   = 75
)

var cases = []stop{
	{"Ctrl-C while a program connects to its database", true, func(w *world) { w.whileConnecting(syscall.SIGINT, byInterrupt) }},
	{"SIGTERM while a program connects to its database", false, func(w *world) { w.whileConnecting(syscall.SIGTERM, byTerm) }},
	{"SIGHUP while a program connects to its database", false, func(w *world) { w.whileConnecting(syscall.SIGHUP, byHangup) }},
	{"Ctrl-C for a program without Run", true, func(w *world) { w.withoutRun(syscall.SIGINT, byInterrupt) }},
	{"SIGTERM for a program without Run", false, func(w *world) { w.withoutRun(syscall.SIGTERM, byTerm) }},
	{"an operator drains a program without Run", false, drainWithoutRun},
	{"Ctrl-C while Join waits for a cluster that is away", true, func(w *world) { w.whileJoining(syscall.SIGINT, byInterrupt) }},
	{"SIGTERM while Join waits for a cluster that is away", true, func(w *world) { w.whileJoining(syscall.SIGTERM, byTerm) }},

	{"SIGTERM twice within 20 ms", false, signalTwice},
	{"Ctrl-C again, a second later", true, impatient},
	{"the terminal is closed", false, closeTerminal},
	{"SIGHUP under nohup", true, hangUpUnderNohup},
	{"Ctrl-C goes to the whole process group", false, interruptGroup},
	{"the log pipe is closed while the program serves", false, brokenPipe},
	{"the log pipe is closed in the middle of a drain", false, brokenPipeInDrain},

	{"the port is in use", true, portInUse},
	{"a flush task panics", false, flushPanics},
	{"QUIESCE_ADDRS is wrong", false, wrongAddrs},
	{"a program says what it does, without configuration", false, saysWhatItDoes},
	{"the lame duck does not fit into the grace", true, doesNotFit},
	{"Ctrl-C during development", true, development},

	{"a request needs 13 s, under a grace of 60 s", false, func(w *world) { w.longWork(order) }},
	{"an upload needs 13 s, under a grace of 60 s", false, func(w *world) { w.longWork(upload) }},
	{"a job needs 13 s, under a grace of 60 s", false, func(w *world) { w.longWork(job) }},
	{"a request needs longer than there is", false, cancelled},
	{"docker stop while a stream is open", false, func(w *world) { w.dockerStop("/news") }},
	{"docker stop while a stream is open that knows nothing of stops", false, func(w *world) { w.dockerStop("/visitors") }},
	{"docker stop by its recipe while a request hangs", false, hangingRequest},
	{"a WebSocket is open that knows nothing of stops", false, openWebSocket},
	{"an operator's drain waits for a request of 15 s", false, patientDrain},
	{"quiesce instance drain --kill-in cuts a request", false, killIn},

	{"three stops in a row without a replacement, replicas declared", false, func(w *world) { w.threeStops("--replicas", "3") }},
	{"three stops in a row without a replacement, nothing declared", false, func(w *world) { w.threeStops() }},
	{"a replacement is up before the loss is noticed", false, replacedEarly},
	{"two processes have the same given name", false, sameName},
	{"a killed process is started again at once", true, startedAgain},
	{"two containers have the same hostname", false, sameHost},
	{"two processes with the same given name start at once", false, sameNameAtOnce},
	{"read-only --wait while an order is under way", false, readOnly},

	{"quiesce run: the command ends by itself", true, commandEnds},
	{"quiesce run: Ctrl-C while it waits for a cluster that is away", true, commandWhileJoining},
	{"quiesce run: SIGTERM twice within 20 ms", false, commandSignalledTwice},
	{"quiesce run: the terminal is closed", false, commandTerminalClosed},
	{"quiesce run: Ctrl-C goes to the whole process group", false, commandInterrupted},
	{"quiesce run: the log pipe is closed in the middle of a drain", false, commandBrokenPipe},
	{"quiesce run: the command needs 18 s to end, under a grace of 60 s", false, commandNeedsTime},
	{"quiesce run: an operator's drain waits for a command that needs 18 s", false, commandDrained},
	{"quiesce run: the cluster is away", false, commandUncoordinated},
	{"quiesce run: two have the same given name", false, commandSameName},
	{"quiesce run: two containers have the same hostname", false, commandSameHost},
}
