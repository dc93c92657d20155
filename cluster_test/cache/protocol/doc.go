// Package protocol checks models of the protocol by which package outbox brings a row to Redis, in all interleavings.
//
// The package has only tests. They use no code of the product and no goroutines, so they run without the race detector, which
// would need gigabytes for their states.
package protocol
