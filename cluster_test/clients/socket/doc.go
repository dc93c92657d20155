// Package socket has only tests: for the table of failures, the recipes and the examples of docs/socket.md, with real nodes,
// agents and programs. They run on Linux.
//
// The programs note each moment at which they work, by the machine's monotonic clock. A program that follows the rule works
// for as long as the rule allows, even after it has been told of a loss. Each test checks that its last moment of work comes
// before the first one of the next holder.
package socket
