// Package legacy translates JSON between the field names of package client/api and those of release 51764f6. The HTTP
// API and the command line share it; no domain imports it.
//
// Translation follows the Go type of a document, so labels, cached values and other text of users are never changed.
// The package has no goroutines and does no I/O.
package legacy
