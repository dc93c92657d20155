// Package tier decides which of four test commands runs a test.
//
//	go test -short          needs Go alone: no server, child process, download or root
//	scripts/test.sh         every test that calls neither Full nor Long
//	scripts/test.sh --full  also tests that call Full; so does a plain go test
//	scripts/test.sh --long  the tests of one package that call Long; make nightly runs all of them
//
// The packages services and harness call Servers where a test gets a server or a process, which matters only with -short. Outside of
// tests, as in the demo, Servers does nothing.
package tier
