// Package secret decides which keys of Redis may be shown as examples. A key can contain a token, the id of a session or an address.
//
// The survey and the status of a cache use the same rules. They are guesses from names and lengths, and do not replace access rights.
// The package does no I/O, starts no goroutines, and cannot fail.
package secret
