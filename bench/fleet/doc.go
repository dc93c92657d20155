// Package fleet simulates many instances of a service with little processor time: they keep their leases, react to the
// cluster, and go through drains without any work to finish.
//
// # Purpose
//
// It measures what instances cost the cluster, and how soon they receive a grant. Thousands of processes with package
// client would need more of the machine than the cluster.
//
// # Invariants
//
//   - The measurement ends with an error if the cluster refuses an instance's request, or ends the instance,
//     unless Config.CountLost is set.
//   - A grant's latency is the time from the event that made room to the instance that got it. Both have the revision
//     of the same command. Events without a match are counted separately. (Latencies)
//
// # Ownership
//
// A Fleet owns a goroutine for each instance, with a connection of its own, and joins them in Close.
//
// # Time
//
// The local monotonic clock. An event begins when its request is first sent, and a grant arrives when its answer is
// read.
//
// # Limits
//
// Three descriptors for each instance on the machine: here, at the node that it speaks to, and as a rule between that
// and the leader.
//
// # Not here
//
// Rollouts and reports: see the command.
package fleet
