// Package mysqlerr reads MySQL's error number from the error of any driver, so that the SDK need not import one. It has
// no state and does no I/O.
package mysqlerr
