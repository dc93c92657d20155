// Package secretname guesses from names whether a column of a table, or a field of a struct, holds a secret such as a password.
//
// The server and the typed caches of the SDK share this rule: what looks secret is cached only if the user has named it. The package is
// exported because the server is another module. Applications do not need it, and the rule may change in any release.
package secretname
