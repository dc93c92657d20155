// Command node is the entry point of the server: one node of a Quiesce cluster. cmd/quiesce-node is the same program, under the name
// that go install and the packages give it.
package main

import "github.com/quiescehq/quiesce/internal/node/nodecmd"

// release is set by the linker: -X main.release=1.2.0.
var release string

func main() { nodecmd.Main(release) }
