// Command barrier measures what it costs to read one's own writes, on three nodes with TLS.
//
// Each writer updates its own row, waits, and reads the row's key. In turns, it waits for Redis's notification of the key, which
// is the baseline, for a barrier, and for WaitCache. An old value after a wait fails the run.
package main
