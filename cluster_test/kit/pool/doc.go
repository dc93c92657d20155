// Package pool limits how many tests use servers and processes at once, across all test binaries of a run.
//
// A test takes a slot with [Enter] and keeps it until it ends. The packages harness and services call Enter, so most tests need
// no call of their own. Package services also keeps its reusable pairs of servers here, with [Lease].
//
// A test also takes as many shares of the CPUs as it weighs, so that few busy clusters or many waiting ones run at once. The pool
// measures the CPU time of each test, and command stages turns that into the weights of later runs.
//
// # Invariants
//
// A slot or a lease is a lock on a file, so the kernel frees it if its test binary is killed. A subtest may always borrow the
// slot of its parent, so a test that has a slot can finish without another one.
//
// # Ownership
//
// scripts/test.sh creates the folder of the pool, names it in QUIESCE_TEST_POOL, and ends the servers in it. Without that
// variable, as in a plain go test or a long suite, Enter does not wait and Lease returns no folder.
package pool
