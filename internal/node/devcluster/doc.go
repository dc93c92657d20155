// Package devcluster runs three real nodes in one process, in memory and on loopback, for people who try Quiesce out.
// It can add the user's own MySQL and Redis, and an example service with a job.
package devcluster
