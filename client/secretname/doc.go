// Package secretname guesses from its name whether a column, or a field of a struct, holds a secret such as a password or a token.
//
// The server and the typed caches of the SDK share this rule: what looks secret is cached only if the user has named it. The package is
// exported because the server is another module. Applications do not need it, and the rule may change in any release.
package secretname
