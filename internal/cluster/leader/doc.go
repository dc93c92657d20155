// Package leader has what the leader's tasks have in common: the log as a task sees it, a proposal with a time limit, and a
// loop that repeats some work.
//
// The package starts no goroutine and keeps no state. Package replica starts and ends the tasks.
package leader
