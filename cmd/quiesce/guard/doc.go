// Package guard runs a command that must have ended at a given time, even if the program that started it was killed or
// stopped.
//
// # Purpose
//
// If a program that runs a command under a lock is killed or stopped, the command would continue without the lock. So
// there is a process between them, the guard. It starts the command, and always knows until when the lock is safe. If
// it gets no later time, it ends the command and all its children in time.
//
//	asker (has the lease) --- orders ---> guard --- starts, signals, reaps ---> command, its children, theirs
//	                      <--- news ----
//
// # Invariants
//
//	R1  If the guard runs, the command and its children have ended at the last time that the guard got. They get
//	    SIGTERM one grace before it, and SIGKILL at it. (TestGuard_CommandAndItsChildrenHaveEndedAtTheInstant)
//	R2  The end of the asker, by kill -9 too, ends the command and its children.
//	    (TestGuard_EndOfTheAskerEndsTheCommandAndItsChildren)
//	R3  If the asker is stopped, the guard gets no later time, and R1 holds.
//	    (TestGuard_StoppedAskerDoesNotKeepTheCommand)
//	R4  Only processes that have not been reaped, and their groups, are signalled, so never a new process with an old
//	    number.
//	R5  The outcome is reported when no process is left, or only those that may stay.
//	    (TestGuard_RestIsEndedBeforeTheOutcomeIsTold)
//	R6  Stop signals only the command, and its children get nothing while it runs. The guard enforces the time limit.
//	    (TestGuard_StopReachesTheCommandAloneThenWhatItLeft, TestGuard_StopIsEnforcedWhoeverIsGone)
//	R7  The command gets its arguments and its environment byte for byte, and inherited descriptors under their numbers.
//	    If LISTEN_PID or WATCHDOG_PID names the asker, it names the command. (TestTransparent_… in cmd/quiesce)
//
// # Ownership
//
// The guard is another process of the same program, see Main. One goroutine, bound to its thread, forks, signals and
// reaps. The Child that Start returns owns the guard's process and the goroutine that reads its messages. Both have
// ended when Ended is closed.
//
// # Time
//
// An Instant is in nanoseconds of a clock that both processes can read. On Linux it continues while the machine sleeps.
// Go's monotonic clock cannot be used, because it begins with its process.
//
// # Failure
//
// When the guard is killed, the kernel kills the command (Linux), and the asker kills the rest of the command's group.
// When both are killed in the same moment, children of the command may stay. A process that hangs in the kernel, or
// that runs as another user, cannot be ended.
//
// # Limits
//
// On Linux the guard inherits orphans, so that not even setsid leaves it. Elsewhere it reaches the command's process
// group, and only as long as the command itself runs.
//
// # Not here
//
// Locks, leases and messages: see the program around it.
package guard
