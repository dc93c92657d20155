// Package programs builds and fetches the programs that other tests run. The first stage of scripts/test.sh --full runs its tests,
// so that no compiler or download takes CPU time from a cluster later. In that run, a test fails if it builds a program that is
// not listed here.
package programs
