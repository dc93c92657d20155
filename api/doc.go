// Package api has the wire types under the names that release 51764f6 gave them.
//
// Deprecated: Use package [github.com/quiescehq/quiesce/client/api], whose module does not depend on the server.
package api
