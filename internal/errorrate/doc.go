// Package errorrate tells from the instances' counts of requests and server errors whether a new release is worse than the former one,
// and whether a service fails most of its requests.
//
// Instances send a count for each second with their keepalives. The [Ledger] keeps the last two minutes in the leader's memory, and
// nothing here is logged, so a new leader begins without figures. [Judge] is a pure function of such counts and of a [Baseline].
//
// A doubt comes within seconds, and only holds the rollout. A verdict needs errors that last for half a minute. Missing counts never
// condemn a release: a route is compared only if both sides have had requests on it.
//
// The package starts no goroutine and has no clock. Times are whole seconds of cluster time.
package errorrate
