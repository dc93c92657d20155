// Package quiescetest has the test cluster under the names that release 51764f6 gave it. It is a module of its own, so
// that the SDK's module does not depend on the server.
//
// Deprecated: Use package [github.com/quiescehq/quiesce/quiescetest].
package quiescetest
