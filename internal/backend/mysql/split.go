package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Split returns the position of a row that divides a part in two, or nil if it finds none. It reads only a few entries of
// the index. The row is near the middle of the part's primary keys, which need not be the middle of its rows: callers
// estimate both halves, and split the larger one again.
func (s *Source) Split(ctx context.Context, m *mapping.Mapping, part Part) (at []string, err error) {
	s = s.In(m.Spec().Database)
	key := m.PrimaryKey()
	if slices.ContainsFunc(key, func(c mapping.Column) bool { return c.Descending }) {
		return nil, nil // a part would not be one range of the index
	}

	err = s.withHints(ctx, m, func(h hints) error {
		within := part.bounds(m, nil)
		first, err := s.firstOf(ctx, m, h, part)
		if err != nil || first == nil {
			return err
		}
		last, err := s.endOf(ctx, m, h, within, " DESC")
		if err != nil || last == nil {
			return err
		}

		for _, prefix := range between(key, first, last) {
			if err := checkCursor(key[:len(prefix)], prefix); err != nil {
				return err
			}
			at, err = s.endOf(ctx, m, h, append(slices.Clip(within), keyset(key[:len(prefix)], from, prefix)), "")
			if err != nil || (at != nil && !slices.Equal(at, first)) {
				return err
			}
		}
		at = nil
		return nil
	})
	return at, err
}

// firstOf returns where the rows of a part begin. A part that comes from an earlier split begins at a row, which saves a query. If that
// row is gone, the next split may have an empty half, which does no harm.
func (s *Source) firstOf(ctx context.Context, m *mapping.Mapping, h hints, part Part) ([]string, error) {
	if len(part.From) == len(m.PrimaryKey()) {
		return part.From, nil
	}
	return s.endOf(ctx, m, h, part.bounds(m, nil), "")
}

// endOf returns the position of the first row that meets the conditions, or with the direction " DESC" that of the last.
func (s *Source) endOf(ctx context.Context, m *mapping.Mapping, h hints, conditions []string, direction string) ([]string, error) {
	key := m.PrimaryKey()
	var columns, order []string
	for i, c := range key {
		columns = append(columns, cursorOf(quote(c.Name), c)+" AS k"+strconv.Itoa(i))
		order = append(order, quote(m.Spec().Table)+"."+quote(c.Name)+direction)
	}
	statement := "SELECT " + strings.Join(columns, ", ") + " FROM " + quote(m.Spec().Table) + h.inOrder(m) + whereOf(conditions) +
		" ORDER BY " + strings.Join(order, ", ") + " LIMIT 1"

	var cursor []string
	err := s.each(ctx, statement, nil, func(cell map[string]string) {
		raw := make([]sql.RawBytes, len(key))
		for i := range raw {
			raw[i] = sql.RawBytes(cell["k"+strconv.Itoa(i)])
		}
		cursor = cursorTexts(key, raw)
	})
	return cursor, err
}

// between returns beginnings of positions that probably lie between two positions, the best one first.
func between(key []mapping.Column, first, last []string) (prefixes [][]string) {
	for i, c := range key {
		if first[i] == last[i] {
			continue
		}
		values := middles(c, first[i], last[i])
		if i < len(key)-1 {
			values = append(values, last[i])
		}
		for _, value := range values {
			prefixes = append(prefixes, append(slices.Clone(first[:i]), value))
		}
		break
	}
	return prefixes
}

// middles returns values of a column between two others. It returns none for a type whose order it does not know.
func middles(c mapping.Column, low, high string) []string {
	switch {
	case c.Kind == mapping.KindBinary:
		digits := max(len(low), len(high)) + 2
		padded := func(s string) string { return s + strings.Repeat("0", digits-len(s)) }
		return mean(padded(low), padded(high), 16, "%0"+strconv.Itoa(digits)+"x")
	case c.Base() == "uuid":
		return middleUUIDs(low, high)
	case byNumber(c) || c.Kind != mapping.KindText:
		low, _, _ = strings.Cut(low, ".")
		high, _, _ = strings.Cut(high, ".")
		return mean(low, high, 10, "%d")
	case plain(c):
		return middleTime(low, high)
	case strings.HasSuffix(c.Collation, "_ci"):
		return middleTexts([]rune(strings.ToLower(low)), []rune(strings.ToLower(high)))
	}
	return middleTexts([]rune(low), []rune(high))
}

// mean returns the mean of two numbers, rounded up.
func mean(low, high string, base int, format string) []string {
	a, lowFits := new(big.Int).SetString(low, base)
	b, highFits := new(big.Int).SetString(high, base)
	if !lowFits || !highFits {
		return nil
	}
	a.Add(a, b).Add(a, big.NewInt(1))
	return []string{fmt.Sprintf(format, a.Rsh(a, 1))}
}

// The length of a UUID as text, and places in it.
const uuidLength, uuidVersionAt, uuidVariantAt = 36, 14, 19

// middleUUIDs returns a middle for each order that MariaDB has for UUIDs: that of the text, and that with the five groups
// reversed. Which one it uses depends on its version and on that of the UUID. The caller finds out which middle fits.
func middleUUIDs(low, high string) (values []string) {
	if len(low) != uuidLength || len(high) != uuidLength {
		return nil
	}
	usesText := low[uuidVersionAt] >= '6' // in all but old versions of MariaDB
	for _, reversed := range []bool{!usesText, usesText} {
		if middle := mean(uuidDigits(low, reversed), uuidDigits(high, reversed), 16, "%032x"); middle != nil {
			values = append(values, uuidOf(middle[0], reversed, low))
		}
	}
	return values
}

func uuidDigits(uuid string, reversed bool) string {
	groups := strings.Split(uuid, "-")
	if reversed {
		slices.Reverse(groups)
	}
	return strings.Join(groups, "")
}

// uuidOf is the inverse of uuidDigits. The version and the variant decide how the server orders a UUID, so they are those of
// another one if the mean has changed them.
func uuidOf(digits string, reversed bool, like string) string {
	uuid := []byte(digits[:8] + "-" + digits[8:12] + "-" + digits[12:16] + "-" + digits[16:20] + "-" + digits[20:])
	if reversed {
		uuid = []byte(digits[24:] + "-" + digits[20:24] + "-" + digits[16:20] + "-" + digits[12:16] + "-" + digits[:12])
	}
	uuid[uuidVersionAt] = like[uuidVersionAt]
	uuid[uuidVariantAt] = like[uuidVariantAt]
	return string(uuid)
}

func middleTime(low, high string) []string {
	for _, layout := range []string{time.DateTime, time.DateOnly} {
		a, errLow := time.Parse(layout, low)
		b, errHigh := time.Parse(layout, high)
		if errLow == nil && errHigh == nil {
			return []string{time.Unix((a.Unix()+b.Unix())/2, 0).UTC().Format(layout), high}
		}
	}
	return nil
}

// middleTexts returns the common beginning of two texts, followed by a character between those in which they differ, and
// by that of the higher text. Collations order characters in many ways, so only the second one is certain to fit.
func middleTexts(low, high []rune) (texts []string) {
	at := 0
	for at < min(len(low), len(high)) && low[at] == high[at] {
		at++
	}
	if at == len(high) {
		return nil
	}

	if at < len(low) && high[at] <= unicode.MaxASCII { // every character set has these
		middle := (low[at] + high[at] + 1) / 2
		for middle > low[at] && !unicode.IsDigit(middle) && !unicode.IsLower(middle) {
			middle--
		}
		if middle > low[at] {
			texts = append(texts, string(high[:at])+string(middle))
		}
	}
	return append(texts, string(high[:at+1]))
}
