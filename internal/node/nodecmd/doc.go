// Package nodecmd is the program quiesce-node: its commands, signals and exit codes. Both cmd/quiesce-node and cmd/node
// call [Main].
//
// The program exits with 0 after it has left or stopped as requested, and with 128+n after a second signal n. All other
// exit codes are in the table ends. The goroutines for signals and for the garbage collector end with the process.
//
// Not here: the settings (config), and the parts of a running node (node).
package nodecmd
