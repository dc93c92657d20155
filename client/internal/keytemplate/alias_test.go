package keytemplate

import (
	"slices"
	"testing"
)

func TestAliases_LeaveCharactersOfALaterUnicodeAsTheyAre(t *testing.T) {
	const newCharacters = "\ua7cb\u0897" // a capital letter and a combining mark of Unicode 16
	template, err := New[string, struct{ Name string }]("x:{name}")
	if err != nil {
		t.Fatal(err)
	}

	aliases, _ := template.Aliases("Zoë" + newCharacters)
	if want := []string{"x:zoë" + newCharacters, "x:zoe" + newCharacters}; !slices.Equal(aliases, want) {
		t.Errorf("got %q, want %q", aliases, want)
	}
}
