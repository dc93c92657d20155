// Package platforms runs the recipes of docs/recipes.md with HAProxy, supervisord and gunicorn on loopback, on a secured
// cluster of three nodes, and counts the requests that fail. make platforms gets the programs and runs it.
//
// It reads the recipes from the page, and changes only their folders and ports. Each request is a POST on a new
// connection, which neither the client nor the balancer repeats.
//
// The cases share one service, and each begins where the one before has ended. So a case that cannot be completed ends
// the run, and it and the later ones count as failed. The last line is JSON. Its requests leave out the case of the bad
// release, which fails requests by design.
package platforms
