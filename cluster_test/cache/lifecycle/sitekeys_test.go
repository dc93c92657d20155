package lifecycle

import (
	"encoding/hex"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file is the code with which a site spells its keys. It shares nothing with the product, whose idea of a key is being judged.

// The limits of keys, from "Column types in keys" in docs/mappings.md. G10 excludes a row beyond them.
const (
	keyPartCharactersMax = 255
	writtenKeyBytesMax   = 512
)

// siteQueries is how many queries a site with a query cache has cached.
const siteQueries = 3

// spelling turns a column's value, as the driver returns it, into a part of a key.
type spelling func(stored string) string

func spellAsStored(stored string) string { return stored }

// spellText leaves out the trailing spaces, which the collation ignores.
func spellText(stored string) string { return strings.TrimRight(stored, " ") }

func spellHex(stored string) string { return hex.EncodeToString([]byte(stored)) }

// spellUUID returns the usual form of a UUID, whether the column has its text or its 16 bytes.
func spellUUID(stored string) string {
	if len(stored) != 16 {
		return stored
	}
	digits := spellHex(stored)
	return strings.Join([]string{digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]}, "-")
}

// spellInteger prints a positive number as an integer variable does.
func spellInteger(stored string) string {
	whole, _, _ := strings.Cut(stored, ".")
	return strings.TrimLeft(whole, "0")
}

// spellLike returns the spelling that is as long as an example, and so drops the further digits of a more precise type.
func spellLike(example string) spelling {
	return func(stored string) string { return stored[:len(example)] }
}

// adoptedRowKeys has a key with an opaque value for each row. With withLanguage, a separator follows the column k.
func adoptedRowKeys(withLanguage bool) siteKeys {
	return siteKeys{entry: "adopt: [" + rowTemplate(withLanguage) + "]", of: keysByRow(withLanguage)}
}

// writtenRowKeys is like adoptedRowKeys for a write-through cache.
func writtenRowKeys(withLanguage bool) siteKeys {
	entry := "key: " + rowTemplate(withLanguage) + ", columns: [id, n], escape: none"
	return siteKeys{entry: entry, written: true, of: keysByRow(withLanguage)}
}

func rowTemplate(withLanguage bool) string {
	if withLanguage {
		return "'@:{k}:{lang}'"
	}
	return "'@:{k}'"
}

func keysByRow(withLanguage bool) func(*site, []siteRow) map[string][]siteRow {
	return func(s *site, rows []siteRow) map[string][]siteRow {
		keys := map[string][]siteRow{}
		for _, row := range rows {
			if !row.k.Valid {
				continue
			}

			part := s.spell(row.k.String)
			key := s.table + ":" + part
			if withLanguage {
				key += ":en"
			}

			isAmbiguous := s.cached.written && withLanguage && strings.Contains(part, ":")
			if !isAmbiguous && s.cached.allow(key, part) {
				keys[key] = append(keys[key], row)
			}
		}
		return keys
	}
}

// allow reports whether the manual promises to follow a key with this part. The application reads any other row from MySQL.
func (c siteKeys) allow(key, part string) bool {
	switch {
	case utf8.RuneCountInString(part) > keyPartCharactersMax:
		return false
	case c.written:
		return len(key) <= writtenKeyBytesMax && !strings.ContainsFunc(part, unicode.IsControl)
	}
	return !strings.ContainsAny(part, "\x00\x7f")
}

// wholeTableKey has one key with all rows.
func wholeTableKey() siteKeys {
	return siteKeys{entry: "adopt: ['@:all']", of: func(s *site, rows []siteRow) map[string][]siteRow {
		return map[string][]siteRow{s.table + ":all": rows}
	}}
}

// queryKeys has the keys of an ORM's query cache, which only their prefix can invalidate.
func queryKeys() siteKeys {
	return siteKeys{entry: "prefixes: ['@:SELECT']", of: func(s *site, rows []siteRow) map[string][]siteRow {
		keys := map[string][]siteRow{}
		for query := 1; query <= siteQueries; query++ {
			limit := query * siteRows / siteQueries
			keys[fmt.Sprintf("%s:SELECT * FROM %[1]s LIMIT %d", s.table, limit)] = rows[:min(limit, len(rows))]
		}
		return keys
	}}
}
