package secret

import "regexp"

var secretColumn = regexp.MustCompile(`(?i)passw|passphrase|secret|(^|_)(pass|pwd|salt|token|otp|(api|private|access)_?key)($|_)`)

// IsColumn reports whether the name of a column suggests a password or a token.
func IsColumn(name string) bool { return secretColumn.MatchString(name) }
