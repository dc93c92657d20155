package text

import "testing"

func TestYAML_QuotesWhatWouldNotBeReadAsThatText(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"createdAt": "createdAt",
		"No":        "'No'",
		"010":       "'010'",
		"":          "''",
		"user:{id}": "'user:{id}'",
		"it's":      "'it''s'",
		"a\u2028b":  `"a\u2028b"`,
	} {
		if got := YAML(given); got != want {
			t.Errorf("%q: got %s, want %s", given, got, want)
		}
	}
}
