// Package ordinary measures what Quiesce costs on a day without a disaster. `make ordinary` runs it.
//
// Two teams, the shop and the blog, share three nodes, MySQL and Redis (world_test.go). Their readers, writers and lock holders never
// pause (traffic_test.go), while everyday events happen in an order from a seed (events_test.go). The judge counts the harm of each event
// (judge_test.go). A count above zero fails the suite; shares and times are aims, and are only reported.
//
// Drafts, carts and counters that exist only in Redis lie among the keys of the adopted caches, and none of them may be lost. After an
// online schema change or a manual repair, a cache asks about them. The operator then declares keep, and the last line counts that. It also
// counts the migrations that change the format of cached values, on which a person has to decide (migrations_test.go).
//
// Pairs of events get a small world each, in which the second event comes during the repair for the first (pairs_test.go). So do
// reboots in random orders and a batch job, which must cause no repair (needless_test.go). `make bench-repairs` runs costs_test.go.
//
// Each event that needs no repair has a dangerous twin that looks alike and does need one (twins_test.go).
package ordinary
