// Package reader is a program that reads from Redis after a barrier, and prints whether it got an old value.
//
// Each way has a table of counters. In the role [Writing], the program raises a counter, calls the barrier, and reads its key. It
// also updates thousands of other rows now and then. In the role [Watching], it reads a counter from MySQL instead, and so checks
// the commits of the other process.
//
// It repeats whatever fails, and runs until it is killed. Package syncchaos judges its output.
package reader
