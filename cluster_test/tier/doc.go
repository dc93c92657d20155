// Package tier decides which of four test commands runs a test.
//
//	go test -short          needs Go alone: no server, child process, download or root
//	scripts/test.sh         also tests that call Servers or Quick
//	scripts/test.sh --full  also tests that call Full; so does a plain go test
//	scripts/test.sh --long  the tests of one package that call Long; make nightly runs all of them
//
// The packages services and harness call Servers and Full where a test gets a server or a process, so most tests need
// no call of their own. Outside of tests, as in the demo, the functions do nothing.
package tier
