// Package config reads and checks the settings of a node, and converts them to those of its parts.
//
// [Load] reports all mistakes at once, as a [UsageError]. No error contains a secret. The package reads files, but
// opens no connection and starts no goroutine.
package config
