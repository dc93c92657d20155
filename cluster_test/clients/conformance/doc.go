// Package conformance tells the same stories to package quiescetest and to a real cluster, and compares their responses.
package conformance
