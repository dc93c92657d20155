package secretname

import (
	"regexp"
	"strings"
	"unicode"
)

var (
	camelBreak = regexp.MustCompile(`(\p{Ll})(\p{Lu})|(\p{Lu})(\p{Lu}\p{Ll})`)

	// The two plainest terms count anywhere in a name. Another long term may have anything before it, as in refreshtoken. A short one
	// must begin a word, unlike the end of compass. After these, only a few endings may follow in the same word, so that tokenhash
	// matches and tokenizer does not.
	secretName = regexp.MustCompile(`passw|secret|(pass(phrase|code)|pwd|token|credential|security_?stamp` +
		`|(api|priv|private|master|hmac|access|auth|authenticator|activation|session|signing|encryption)_?key` +
		`|(recovery|backup|reset|verification)_?code|(remember|activation|reset)_?digest` +
		`|(otp|mfa)_?seed|pin_?hash|(^|_|user)(pass|pw|pswd?|pword|salt|[th]?otp|jwt))` +
		`s?(hash|digest|salt|key|code|value|data|answer|history|old|new|enc|encrypted|md|sha|raw|string)?(_|$)`)

	// lookalike matches the words that contain one of the plainest terms, and mean something else.
	lookalike = regexp.MustCompile(`secret(ar|ion)|passwordless`)

	// factName matches the names of facts about a secret: flags, ids, counts, dates and labels.
	factName = regexp.MustCompile(`^(is|has)(_|secret|token|passw)` +
		`|(_|secret|password)(ids?|count|length|(changed|updated|created)?at|on|date|time|timestamp|expiry|expires|expires_in|expiration|ttl|type|name|enabled|required)$`)
)

// IsColumn reports whether the name of a column suggests a password or a token. Case, digits and separators make no difference.
func IsColumn(name string) bool {
	spaced := strings.ToLower(camelBreak.ReplaceAllString(name, "${1}${3} ${2}${4}"))
	words := strings.Join(strings.FieldsFunc(spaced, func(r rune) bool { return !unicode.IsLetter(r) }), "_")
	return secretName.MatchString(lookalike.ReplaceAllString(words, "")) && !factName.MatchString(words)
}
