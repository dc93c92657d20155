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
// A screen offers only the buttons that the viewer's permissions cover, and none without a leader.
//
// Adding or changing a cache has three steps, and the page keeps nothing between them. The confirmation carries the settings and a
// fingerprint of the plan that was shown, and is carried out only if a new plan has the same fingerprint.
//
// # Sign-in
//
// The cookie holds a random value rather than the token, and is HttpOnly, SameSite=Strict and, on a node, Secure. Forms from
// other sites are refused, and the content security policy allows only the page's own files.
//
// # Limits
//
// A screen updates every second, or every 5 seconds at the slowest, for at most 256 viewers on each node. Rows, plans, and
// the lists of tables, differences and failed rows do not update, because each reading of them is audited. Lists have 50
// rows a page, or 100 keys. Only the first 200 tables of a source are listed, and the filter finds the others. Servers appear by name,
// without their addresses.
//
// The overview looks at the first 500 services, and explains at most 10 problems, each by its first cause. A failed rollout
// stays there for a day, or until each of its services has had another rollout. Each node keeps its own samples for the
// charts in memory, one every 10 seconds, and only the leader measures commit time.
//
// If the node that serves the page dies, the page says so and keeps its last picture; only quiesce ui moves to another node.
package page
