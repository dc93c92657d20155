// Package address reads the addresses of MySQL and Redis in the forms that applications have them, and says why a
// connection to one has failed.
//
// # Invariants
//
//	A1  No error contains a part of an address. If a password was not escaped, any part may belong to it.
//	A2  An option about TLS is honoured or refused, never ignored, unless it only narrows versions or ciphers. The mode is
//	    at least as strict as that of the option's driver. If two options disagree, the stricter one counts.
//	A3  A time zone is returned. Any other option that is not known only concerns the application's driver. It is ignored, and its name is returned.
//	A4  An option that says where the keys of a Redis are is honoured or refused, never ignored. If two options name
//	    different places, the address is refused.
//
// # Not here
//
// Connections, and the form of the Go driver for MySQL (mysql, rediscache). The node's own settings (config).
package address
