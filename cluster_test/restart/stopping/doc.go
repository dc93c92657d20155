// Package stopping stops real programs as people and platforms do: by Ctrl-C at any moment, by repeated signals, by a
// closed terminal or log pipe, by docker stop, by an operator's drain, all instances one after the other, and while two
// instances have the same name.
//
// The programs are in the folders shop and worker, and use the SDK like any application. Others run under quiesce run.
// Each case has its own cluster, and configures only what it tests. The last line of the output is a JSON object. With
// -programs COMMIT, the programs are built with the sources of an older commit. If one does not compile there, its
// cases fail.
package stopping
