// Package zone finds time zones by name, with the same result on every machine.
//
// [time.LoadLocation] prefers the machine's own database, even if the program embeds one. Two nodes could then write different
// values for one row. This package reads only zoneinfo.zip, Go's copy of the IANA Time Zone Database, which is in the public
// domain. go generate replaces it by that of the installed Go.
//
// The package has no goroutines, and does no I/O. An unknown name is an error, and never means UTC.
package zone
