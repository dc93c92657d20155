// Command wide measures how the cost of many operations grows with the size of the state, and how long each of them holds up
// a lock call.
//
// # Invariants
//
//   - It uses only the HTTP API and the command line, so it can measure an earlier build too.
//   - A request that is refused, alone or in a batch, fails its part, because a refusal would look cheap.
//
// # Ownership
//
// Each part starts nodes of its own in a temporary folder, and ends them.
//
// # Not here
//
// The method: README.md beside the module.
package main
