// Package secret decides what may be shown of the keys of Redis and of the errors of Redis and MySQL.
//
// A key can contain a token, the id of a session or an address. The survey and the status of a cache use the same rules for their
// examples. These rules are guesses from names and lengths, and do not replace access rights.
//
// Packages rediscache, mysql and binlog filter each error of a server when they receive it, so no other package sees the raw text.
//
// The package does no I/O, starts no goroutines, and cannot fail.
package secret
