// Package abuse attacks clusters of real nodes, as anyone can who reaches their ports: without a token, with tokens
// that are invalid or have no rights here, through a user's browser, with requests that waste memory, and on the port
// of the nodes.
//
// The last line of the output is a JSON object. It has the number of attacks, how many were refused, how many got
// through, how often the leader changed, and how much memory it used.
package abuse
