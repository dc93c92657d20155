// Package checks has what the suites share that try the shipped files as a user would: a list of named checks, the
// commands that a page of the manual prints, and checks of what a command has printed.
//
// A failed check does not end the run. Everything here is used by one goroutine at a time.
package checks
