package mapping

import (
	"slices"
	"strings"
	"testing"
)

func TestTranslatedKey_IsReadWhetherOrNotItsPartsArePacked(t *testing.T) {
	t.Parallel()
	hash := strings.Repeat("ab", 16)
	short, long := []string{hash}, []string{hash, strings.Repeat("x", 478)}
	for key, want := range map[string][]string{
		packKey(short): short, arrayOf(short): short, packKey(long): long, arrayOf(long): long,
		`[ "7"]`: nil, `[null]`: nil, `[]`: nil, `7`: nil,
	} {
		if got, err := DecodeTranslatedKey(key); !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("%.50q: got %.50q and %v, want %.50q", key, got, err, want)
		}
	}
}
