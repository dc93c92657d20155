package forms

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Applications also cache that a query has found nothing. This file recognizes such values in the formats of the usual frameworks.

// nothingBytesMax is more than any framework needs for an empty result. It saves decoding all other values.
const nothingBytesMax = 200

// IsPlaceholder reports whether a value is one of those by which applications cache that there is no row, or that a list is empty.
func IsPlaceholder(actual mapping.Actual) bool {
	plain, isShort := plainValue(actual)
	if !isShort {
		return false
	}

	// A framework that serializes a word such as "none" has got it from a row, so these count only as the whole value.
	isMark := slices.Contains([]string{"*", "-", "null", "nil", "none", "n;"}, strings.ToLower(string(actual.Value)))
	return isMark || plain == "" || isEmptyDocument(plain)
}

// IsZeroOrFalse reports whether a value is 0 or false. That can be the count or the existence of no rows, but also the value of a column.
func IsZeroOrFalse(actual mapping.Actual) bool {
	plain, isShort := plainValue(actual)
	return isShort && (plain == "0" || plain == "false")
}

// opaqueValues translates the empty results of the formats that Quiesce cannot otherwise read, without the envelopes below.
var opaqueValues = map[string]string{
	// Python's pickle
	"N.": "null", "].": "[]", ").": "[]", "}.": "{}", "\x8c\x00.": "", "X\x00\x00\x00\x00.": "", "K\x00.": "0", "\x89.": "false",
	// Ruby's Marshal
	"\x04\x080": "null", "\x04\x08[\x00": "[]", "\x04\x08{\x00": "{}", "\x04\x08i\x00": "0", "\x04\x08F": "false",
	// MessagePack
	"\xc0": "null", "\x90": "[]", "\x80": "{}",
}

// javaClasses has the same for Java's serialization, by the class of the object. Its data must end with the given bytes.
var javaClasses = map[string]struct{ end, plain string }{
	"org.springframework.cache.support.NullValue": {"", "null"},
	"java.util.Collections$EmptyList":             {"", "[]"},
	"java.util.ArrayList":                         {"xp\x00\x00\x00\x00w\x04\x00\x00\x00\x00x", "[]"},
	"java.lang.Integer":                           {"xp\x00\x00\x00\x00", "0"},
	"java.lang.Long":                              {"xp\x00\x00\x00\x00\x00\x00\x00\x00", "0"},
}

// springNull matches Spring's NullValue as Jackson and fastjson write it.
var springNull = regexp.MustCompile(`^(\{"@(class|type)":|\[)"org\.springframework\.cache\.support\.NullValue"(\}|,\{\}\])$`)

// plainValue returns a short value without the format and the wrapper of its framework.
func plainValue(actual mapping.Actual) (plain string, isShort bool) {
	held := actual.Value
	if actual.Type != mapping.TypeString || len(held) > nothingBytesMax {
		return "", false
	}
	if plain, isKnown := opaqueValues[withoutEnvelope(string(held))]; isKnown {
		return plain, true
	}
	if known, isKnown := javaClasses[javaClassOf(held)]; isKnown && bytes.HasSuffix(held, []byte(known.end)) {
		return known.plain, true
	}
	if springNull.Match(held) {
		return "null", true
	}

	document, _ := documentOf(held)
	if document == nil {
		document = Unpacked(held)
		if inner, isQuoted := quoted(document); isQuoted {
			document = []byte(inner)
		}
	}

	// Keyv wraps each value, with or without its expiry.
	var object map[string]json.RawMessage
	if json.Unmarshal(document, &object) == nil && (isKeyv(object) || (len(object) == 1 && object["value"] != nil)) {
		document = bytes.TrimPrefix(object["value"], []byte(`""`))
	}
	return string(document), true
}

// javaClassOf returns the class of an object in Java's serialization, or "".
func javaClassOf(held []byte) string {
	counted, isObject := bytes.CutPrefix(held, []byte("\xac\xed\x00\x05sr\x00"))
	if !isObject || len(counted) == 0 || int(counted[0]) >= len(counted) {
		return ""
	}
	return string(counted[1:][:counted[0]])
}

// withoutEnvelope removes the parts of a pickle and of an entry of Rails that depend on the version or on the time.
func withoutEnvelope(held string) string {
	const (
		railsBegin, railsNoVersion = "\x00\x11\x01", "\xff\xff\xff\xff"
		railsExpiryBytes           = 8
		pickleBegin, pickleFrame   = "\x80", "\x95"
		pickleFrameBytes           = 9
	)

	if entry, isRails := strings.CutPrefix(held, railsBegin); isRails && len(entry) > railsExpiryBytes {
		return strings.TrimPrefix(entry[railsExpiryBytes:], railsNoVersion)
	}

	pickle, isPickle := strings.CutPrefix(held, pickleBegin)
	if !isPickle || pickle == "" {
		return held
	}
	pickle = pickle[1:] // its protocol
	if strings.HasPrefix(pickle, pickleFrame) && len(pickle) > pickleFrameBytes {
		pickle = pickle[pickleFrameBytes:]
	}
	return withoutMemo.Replace(pickle)
}

// withoutMemo removes the step by which a pickle remembers its last object.
var withoutMemo = strings.NewReplacer("\x94.", ".", "q\x00.", ".")
