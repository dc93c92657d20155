// Command node is quiesce-node under the path that the first releases had.
package main

import "github.com/quiescehq/quiesce/internal/node/nodecmd"

// release is set by the linker: -X main.release=1.2.0.
var release string

func main() { nodecmd.Main(release) }
