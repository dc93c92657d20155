package forms

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

type kind int

const (
	null kind = iota
	boolean
	number
	text
	composite // an object or an array, in canonical JSON
)

// value is one value in the cache. A bare value was a field of a hash or the whole string, so that it is unknown
// whether it is a number, a text or bytes.
type value struct {
	kind kind
	text string
	bare bool
}

// valueOf reads one value in canonical JSON.
func valueOf(raw []byte) value {
	switch raw[0] {
	case 'n':
		return value{kind: null}
	case 't', 'f':
		return value{kind: boolean, text: string(raw)}
	case '{', '[':
		return value{kind: composite, text: string(raw)}
	case '"':
		var s string
		_ = json.Unmarshal(raw, &s) // the text is valid JSON
		return value{kind: text, text: s}
	}
	return value{kind: number, text: string(raw)}
}

// sameCell compares a column's value with a cached one.
func (r Rules) sameCell(c mapping.Column, spec mapping.ColumnSpec, cell mapping.Cell, v value) judgement {
	missing := cell.Null || c.Kind == mapping.KindJSON && string(bytes.TrimSpace(cell.Bytes)) == "null"
	if missing || v.kind == null {
		return sameIf(missing && (v.kind == null || v.bare && saysNull(c, v.text)))
	}
	if spec.Format != "" {
		if formatted, ok := c.Format(spec.Format, cell.Bytes, r.declared); ok && string(formatted) == v.text {
			return same
		}
	}
	stored := string(cell.Bytes)
	j := different
	switch c.Kind {
	case mapping.KindInteger, mapping.KindBit, mapping.KindDecimal, mapping.KindYear:
		j = sameIf(sameDecimal(stored, numberOf(c, v)))
	case mapping.KindDouble:
		j = sameIf(v.scalar() && sameDouble(stored, v.text))
	case mapping.KindFloat:
		j = sameIf(v.scalar() && sameFloat(stored, v.text))
	case mapping.KindJSON:
		j = sameIf(sameDocument(stored, v))
	case mapping.KindBinary:
		held, ok := bytesOf(c, spec, v)
		j = sameIf(ok && held == stored)
	default:
		j = r.sameText(c, stored, v)
	}
	if !j.equal && j.why == "" && v.bare {
		j.why = foreign([]byte(v.text))
	}
	return j
}

// scalar reports whether the value may be read as a number.
func (v value) scalar() bool { return v.kind == number || v.kind == text }

// saysNull reports whether a bare text can only mean NULL in this column.
func saysNull(c mapping.Column, s string) bool {
	switch c.Kind {
	case mapping.KindText:
		base := c.Base()
		return s == "" && (base == "date" || base == "datetime" || base == "timestamp" || base == "time" || base == "uuid")
	case mapping.KindBinary:
		return false
	}
	return s == "" || s == "null"
}

// numberOf returns a value as the text of a number. true and false are allowed only in columns that are used as
// booleans.
func numberOf(c mapping.Column, v value) string {
	if v.kind == boolean || v.kind == text && v.bare {
		if c.IsBoolean() || (c.Kind == mapping.KindBit && c.Bits == 1) {
			switch v.text {
			case "true", "True":
				return "1"
			case "false", "False":
				return "0"
			}
		}
	}
	if !v.scalar() {
		return ""
	}
	return v.text
}

const uuidBytes = 16

// bytesOf reads a binary value: a UUID with dashes, or hexadecimal or base64 digits, first in the mapping's own form. A
// bare value of a fixed length may also be the bytes themselves.
func bytesOf(c mapping.Column, spec mapping.ColumnSpec, v value) (string, bool) {
	if v.kind != text {
		return "", false
	}
	fixed := c.Base() == "binary"
	if v.bare && fixed && len(v.text) == c.Length {
		return v.text, true
	}
	if digits, ok := undashed(v.text); ok {
		held, err := hex.DecodeString(digits)
		return string(held), err == nil
	}
	readers := []func(string) ([]byte, error){hex.DecodeString, fromBase64}
	if spec.Binary == mapping.BinaryBase64 {
		slices.Reverse(readers)
	}
	for _, read := range readers {
		if held, err := read(v.text); err == nil && (!fixed || len(held) == c.Length) {
			return string(held), true
		}
	}
	return v.text, v.bare
}

// fromBase64 accepts both alphabets, with and without padding.
func fromBase64(s string) ([]byte, error) {
	s = strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimRight(s, "="))
	return base64.RawStdEncoding.Strict().DecodeString(s)
}

// undashed returns the 32 digits of a UUID with dashes.
func undashed(s string) (digits string, ok bool) {
	const dashed = 2*uuidBytes + 4
	if len(s) != dashed || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return "", false
	}
	digits = strings.ReplaceAll(s, "-", "")
	return digits, len(digits) == 2*uuidBytes
}

// sameText compares a value that the server prints as text.
func (r Rules) sameText(c mapping.Column, stored string, v value) judgement {
	switch base := c.Base(); {
	case base == "date" || base == "datetime" || base == "timestamp":
		return r.sameTime(c, stored, v)
	case base == "time":
		return sameClock(stored, v)
	case v.kind == composite: // JSON in a text column
		return sameIf(sameDocument(stored, v))
	case v.kind != text:
		return different
	case base == "uuid":
		return sameIf(strings.EqualFold(strings.ReplaceAll(stored, "-", ""), strings.ReplaceAll(v.text, "-", "")))
	case base == "char" && c.Length == 2*uuidBytes:
		if digits, ok := undashed(v.text); ok { // the column is too short for the dashes
			return sameIf(digits == stored)
		}
	}
	return sameIf(v.text == stored)
}
