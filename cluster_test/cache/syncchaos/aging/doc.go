// Package aging is an application that judges the age of what its typed caches return. It prints one line of JSON for each read.
//
// A counter in MySQL rises all the time. The program also reads it without a cache, and so knows by when each value was replaced. The age
// of a read is the time from then until the read began. That is a lower bound, which is too small by about one such poll.
//
// Each process also raises the counter behind ReadYourWrites, and then records the answered value in a table without a cache. A strict
// read must return at least the value that was recorded before it began, by either process.
package aging
