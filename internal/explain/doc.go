// Package explain says in sentences why the cluster, a lock, a cache or a reconciliation is as it is, since when, and
// what to do next. The API, the command line and the page all show these sentences.
//
// Its functions take answers of the API and do no I/O. Instances, services and rollouts are explained by package fsm,
// which has their rules.
package explain
