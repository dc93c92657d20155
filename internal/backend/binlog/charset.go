package binlog

import (
	"context"
	"encoding/hex"
	"slices"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// unlikeASCII are the character sets in which bytes below 128 are not the characters of ASCII.
var unlikeASCII = []string{"ucs2", "utf16", "utf16le", "utf32", "swe7"}

// foreignCharset returns the character set in which the printer of a column leaves its text, or "" for UTF-8.
func foreignCharset(c mapping.Column) string {
	if base := c.Base(); base != "char" && base != "varchar" {
		return ""
	}
	return c.RareCharset()
}

// toUTF8 has the server convert a text. The tables of libraries differ from the server's in some characters, and a key
// that differs from that of a SELECT would leave its row stale.
func (s *Server) toUTF8(ctx context.Context, charset string, text []byte) (converted []byte, err error) {
	if isASCII(text) && !slices.Contains(unlikeASCII, charset) {
		return text, nil
	}
	statement := "SELECT CONVERT(CONVERT(x'" + hex.EncodeToString(text) + "' USING " + charset + ") USING utf8mb4) AS converted"
	err = s.account.Each(ctx, statement, nil, func(cell map[string]string) { converted = []byte(cell["converted"]) })
	return converted, err
}
