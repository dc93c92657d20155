// Package tier decides which test command runs a test.
//
//	go test -short            needs Go alone: no server, child process, download or root
//	scripts/test.sh           every test that calls none of Full, Extra and Long
//	scripts/test.sh --full    also the tests that call Full
//	scripts/test.sh --extras  the tests that call Extra, and the module bench
//	scripts/test.sh --long    the tests of one package that call Long
//
// make nightly runs the last three. A plain go test skips only the tests that call Long.
//
// The packages services and harness call Servers where a test gets a server or a process, which matters only with -short. Outside of
// tests, as in the demo, Servers does nothing.
package tier
