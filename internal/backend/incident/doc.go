// Package incident records the present failures of MySQL and Redis servers, and puts them into words.
//
// The tasks that already talk to a server note the result of each attempt on a [Board]. The status of a cache takes its incident from
// there, and every other report takes it from that status, so all of them name the same cause.
//
// A failure becomes an incident when it has lasted for a moment. It ends with the next success of the same activity, or when nobody
// has repeated the attempt for a while, as after a pause or a change of the leader.
//
// The package starts no goroutine, contacts no server, and stores nothing in the replicated state. No barrier depends on it.
package incident
