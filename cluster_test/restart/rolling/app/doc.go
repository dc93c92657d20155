// Command app is a small application for shutdown tests. It stops with the SDK, or in a naive way.
//
// # Purpose
//
// APP_ROLE=naive calls http.Server.Shutdown as soon as it is signalled: the negative control of every test that expects
// no lost request. Otherwise it is an instance of APP_SERVICE, and variables change its behaviour: APP_HANG names a
// phase of the drain in which a task waits as long as the phase may last, APP_LOCKS takes locks, APP_LEFTOVER leaves a
// row's key behind, APP_DSN names the database of the guarded row.
//
// # Ownership
//
// main owns everything.
//
// # Failure
//
// If it cannot start, it prints one line and exits with 3.
//
// # Not here
//
// A good example of an application: see examples/orders.
package main
