// Package page is the web page: overview, locks, services and rollouts, caches, and activity.
//
// It is only a client of the HTTP API, which it calls with the viewer's token. So rights, masks, the audit log and
// forwarding are those of the API, and the page has no state of the cluster that a viewer could get at otherwise. The
// exception is [History], which it gives only to tokens that may read everything.
//
// A node serves it with [OnNode], and quiesce ui with [OnLoopback]. All links are relative. A screen is one function
// that reads and one template. A live screen is rendered again each second in the goroutine of its request, and is sent
// if it has changed. Without a leader it reads the node's own copy, and leaves out what only a leader knows.
//
// Adding or changing a cache has three steps, and the page keeps nothing between them. The confirmation carries the settings and a
// fingerprint of the plan that was shown, and is carried out only if a new plan has the same fingerprint.
package page
