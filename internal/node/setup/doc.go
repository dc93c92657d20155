// Package setup prepares a user's MySQL and Redis for a first node: it logs in to both, chooses how changes will be followed,
// writes the SQL that this needs, and makes the folder of a node.
//
// # Invariants
//
//	S1  [Look] changes nothing. Only [Servers.Run] changes MySQL, by statements that its caller can show first.
//	S2  Every statement can be repeated, and none drops or alters anything that exists.
//	S3  [Folder.Write] replaces no file, and the configuration is written last. A folder that has one is complete.
//	S4  Only the accounts with which the nodes log in get privileges, and no account loses one. A grant that may do more is refused.
//
// # Accounts
//
// An anonymous account of MySQL, as after mariadb-install-db, hides accounts for '%' from the clients on its host. init
// therefore creates the node's account for each of these hosts too.
//
// The password of that account meets the settings of validate_password and simple_password_check. If the server still
// refuses it, init says how to give another one.
//
// # Not here
//
// Flags, questions and output (nodecmd), and the trial of a finished configuration (node).
package setup
