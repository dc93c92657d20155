package mapping

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"strings"
)

const (
	// encodedKeyBytesMax is the length of the longest result of [EncodeKey] that the replicated state accepts.
	encodedKeyBytesMax = 512
	// longKeyBytesMax is the same for an adopted cache.
	longKeyBytesMax = 8 << 10

	// packedMark begins a part that is in base64 instead of hexadecimal. Keys never have this character.
	packedMark = "\x7f"
	// packedDigitsMin is the length from which packing makes a part shorter.
	packedDigitsMin = 32
)

// packKey returns a tuple with its long hexadecimal parts in base64, so that a value of 255 bytes fits the state.
func packKey(tuple []string) string {
	packed := make([]string, len(tuple))
	for i, part := range tuple {
		packed[i] = part
		if bytes, err := hex.DecodeString(part); err == nil && len(part) >= packedDigitsMin && part == strings.ToLower(part) {
			packed[i] = packedMark + base64.RawURLEncoding.EncodeToString(bytes)
		}
	}
	return arrayOf(packed)
}

// DecodeTranslatedKey is [DecodeKey] for the key of an event that may have got or lost parts with a new revision. The state copies the
// other parts as they are, so they may be packed although the key is short now, or the reverse.
func DecodeTranslatedKey(key string) ([]string, error) {
	tuple, err := DecodeKey(key)
	if err == nil {
		return tuple, nil
	}
	if json.Unmarshal([]byte(key), &tuple) != nil || len(tuple) == 0 || arrayOf(tuple) != key {
		return nil, err
	}

	for i, part := range tuple {
		tuple[i] = unpackPart(part)
	}
	return tuple, nil
}

// unpackPart returns a packed part in hexadecimal, and any other part unchanged.
func unpackPart(part string) string {
	text, packed := strings.CutPrefix(part, packedMark)
	if !packed {
		return part
	}
	bytes, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || 2*len(bytes) < packedDigitsMin {
		return part
	}
	return hex.EncodeToString(bytes)
}
