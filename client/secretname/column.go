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
	// matches and tokenizer does not. The last line has the terms that must end the name.
	secretName = regexp.MustCompile(`passw|secret|(pass(phrase|code)|pwd|token|credential|security_?stamp|cv[vc]` +
		`|(api|priv|private|master|hmac|access|auth|authenticator|activation|session|signing|encryption|licen[cs]e)_?key` +
		`|(recovery|backup|reset|verification|verify|confirmation|activation|authorization|auth|security|sms|mfa)_?code` +
		`|(remember|activation|reset)_?digest|(otp|mfa)_?seed|(pin|scratch|access)_?hash` +
		`|(^|_|user|auth|crypto|priv|db)(pass|pw|pswd?|pword|salt|[th]?ote?p|jwt))` +
		`s?(hash|digest|salt|key|code|value|data|answer|history|old|new|enc|encrypted|md|sha|raw|string)?(_|$)` +
		`|(^|_)(pin|(card|cc)_?(number|num|no)|credit_?card|authorization|snmp_?community|^activation)(_enc|_encrypted)?$`)

	// lookalike matches the words that contain one of the plainest terms, and mean something else.
	lookalike = regexp.MustCompile(`secret(ar|ion)|passwordless`)

	// factName matches the names of facts about a secret: flags, ids, counts, dates and labels.
	factName = regexp.MustCompile(`^(is|has)(_|secret|token|passw)` +
		`|(_|secret|password)(ids?|count|length|(changed|updated|created)?at|on|date|time|timestamp|expiry|expires|expires_in|expiration|ttl|type|name|enabled|required)$`)

	// otherMeaning matches the end of a name in which the very next word makes a term a topic, or the word before makes it a ticket.
	// It excuses only that term, so the rest of the name may still suggest a secret.
	otherMeaning = regexp.MustCompile(`(^|_)((password|token)_(policy|permissions?|scopes?|algorithm|alg|method|format|status)` +
		`|token_endpoint|(boarding|season)_?pass)$`)

	// secretTable matches the tables whose rows are secrets. Only the end of a name says what a row is, unlike in token_transfers.
	secretTable = regexp.MustCompile(`(password(_?reset)?|secret|token|credential|otp(_?device)?|mfa|two_?factor|captcha|reset_?hashe?` +
		`|(api|access|auth|private|signing|encryption)_?key|(^|_|user)session|invitation|invite|redemption|licen[cs]e` +
		`|(auth|authorization|login|sms|verification|verify|confirmation|activation|recovery|backup|reset)_?code)$`)

	// plainName matches the columns that hold whatever their table is about.
	plainName = regexp.MustCompile(`^(s?id|uuid|key|code|value|data|hash|digest|payload|options|seed)$`)

	// knownPair matches a table and a column that are secret only together.
	knownPair = regexp.MustCompile(`((channel|certificate) key|card (number|pan)|(device|snmp) community|(^sm|sms_log) code` +
		`|session (sess(ion)?_?(id|data)|vars|content))$`)

	numberName = regexp.MustCompile(`(code|pin|otp|cv[vc]|number|num|no)$`)
)

// IsColumn reports whether the name of a column suggests a password, a token, a one-time code or the data of a card. A plain name such as
// id, key or code means what its table's name does. The table may be singular, plural or "". Case, digits and separators make no difference.
func IsColumn(table, column string) bool {
	table, column = strings.TrimSuffix(words(table), "s"), words(column)
	if plainName.MatchString(column) && secretTable.MatchString(table) {
		return true
	}
	return (Resembles(column) && Resembles(otherMeaning.ReplaceAllString(column, ""))) || knownPair.MatchString(table+" "+column)
}

// Resembles reports whether a name has the term for a secret, even if another word probably gives it another meaning, as in password_policy.
func Resembles(column string) bool {
	column = words(column)
	return secretName.MatchString(lookalike.ReplaceAllString(column, "")) && !factName.MatchString(column)
}

// MayBeNumber reports whether a column that [IsColumn] accepts is a secret even as a number. A PIN is, but tokens is a count.
func MayBeNumber(column string) bool { return numberName.MatchString(words(column)) }

// words returns the words of a name in lower case, joined by underscores.
func words(name string) string {
	spaced := strings.ToLower(camelBreak.ReplaceAllString(name, "${1}${3} ${2}${4}"))
	return strings.Join(strings.FieldsFunc(spaced, func(r rune) bool { return !unicode.IsLetter(r) }), "_")
}
