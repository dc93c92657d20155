// Package clusterkey implements the one secret that the nodes of a cluster share. Each node derives the same key pair
// from it, and nodes identify each other by that pair.
//
// A key is a line of text. The hash of its public key is the pin, by which clients identify the cluster: see package
// token. Names, dates and authorities in certificates are ignored, so nothing expires, and clocks do not matter.
//
// A file holds one key per line, so that a key can be replaced while the cluster runs: two nodes connect if they share
// a line. A connection lasts no longer than the key that it was proved with is in the file.
package clusterkey
