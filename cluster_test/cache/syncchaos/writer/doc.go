// Package writer is the application of the chaos run: a process that changes rows, reports the changes in each of the
// five ways, and records what it did in a ledger.
//
// # Purpose
//
// [Main] runs as an instance of a service until it is stopped. Each of its lanes changes rows of one table and reports
// them in one way ([ledger.Way]). Some transactions are rolled back on purpose, and some outcomes are never reported.
//
// # Invariants
//
//	W1  The intent of a transaction is in the ledger before it begins, and the row that it leaves carries its serial.
//	W2  Each transaction ends by inserting the keys that it changed into the table journal. Of two transactions that change the same key, the
//	    one that commits later has the higher number there, because it had to wait for the row's lock.
//	W3  The serial of a transaction that will be rolled back on purpose begins with [DoomedPrefix].
//
// # Ownership
//
// Lanes are background work of the SDK's instance, which stops and joins them.
//
// # Not here
//
// Killing the process, and checking the results: package syncchaos.
package writer
