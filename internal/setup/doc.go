// Package setup prepares a user's MySQL and Redis for a first node: it logs in to both, chooses how changes will be followed,
// writes the SQL that this needs, and makes the folder of a node.
//
// # Invariants
//
//	S1  [Look] changes nothing. Only [Servers.Run] changes MySQL, by statements that its caller can show first.
//	S2  Every statement can be repeated, and none drops or alters anything that exists.
//	S3  [Folder.Write] replaces no file, and the configuration is written last. A folder that has one is complete.
//
// # Not here
//
// Flags, questions and output (nodecmd), and the trial of a finished configuration (node).
package setup
