package secret

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

const (
	randomBytesMin = 12 // of a word that looks random
	lettersMin     = 16 // a shorter word looks random only because of its digits

	// WordBytesMax is the length from which letters are no longer taken for words such as subscriptionPlans.
	WordBytesMax = 20
)

var (
	signIn     = regexp.MustCompile(`(?i)sess|token|secret|api.?key|otp|reset|verif`)
	longPart   = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[\pL\d]{16,}|\d{12,}`)
	longNumber = regexp.MustCompile(`\d{12}`)
	plainWords = regexp.MustCompile(`^(\p{Lu}?\p{Ll}{2,24}){1,5}$`)
)

// MayShow reports whether a key of a template has only a harmless id. id is the key without the template's fixed beginning.
// isPrimary means that the key is made of the primary key; any other column may have personal data.
func MayShow(template, id string, isPrimary bool) bool {
	return isPrimary && !InTemplate(template) && Mask(id, IsRandom) == id
}

// InTemplate reports whether the words of a template suggest that its keys let somebody sign in.
func InTemplate(template string) bool { return signIn.MatchString(template) }

// Mask returns a text with a star for each UUID, long number or long word that isRandom accepts.
func Mask(text string, isRandom func(word string) bool) string {
	return longPart.ReplaceAllStringFunc(text, func(part string) string {
		if isRandom(part) {
			return "*"
		}
		return part
	})
}

var (
	afterSignIn = regexp.MustCompile(`(?s)((?:` + signIn.String() + `)\pL{0,8}\PL).+`)
	personal    = regexp.MustCompile(`[^:/]+@[^:/]+|\+?\d{9,}`)
)

// MaskKey returns a key of an unknown kind with a star for what may be a secret, an email address or a phone number.
func MaskKey(key string) string {
	key = afterSignIn.ReplaceAllString(key, "${1}*")
	return personal.ReplaceAllString(Mask(key, IsRandom), "*")
}

// IsRandom reports whether a word may be a digest, a timestamp or a secret.
func IsRandom(word string) bool {
	if len(word) < randomBytesMin {
		return false
	}
	hasDigit := strings.ContainsAny(word, "0123456789")
	if utf8.RuneCountInString(word) < lettersMin {
		return hasDigit && longNumber.MatchString(word)
	}
	return hasDigit || len(word) >= WordBytesMax || !plainWords.MatchString(word)
}
