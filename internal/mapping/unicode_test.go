package mapping

import (
	"encoding/json"
	"slices"
	"testing"
)

// Unicode 16 added the capital letter U+A7CB, whose lower case is U+0264, and the combining mark U+0897.
const newCharacters = "\ua7cb\u0897"

func TestTuple_LeavesCharactersOfALaterUnicodeAsTheyAre(t *testing.T) {
	spec := keyedSpec("x:{a}", "varchar(20)")
	spec.Fold = FoldLower
	m, err := Compile(spec, 1, keyedColumns("utf8mb4_0900_ai_ci", "varchar(20)"))
	if err != nil {
		t.Fatal(err)
	}

	tuple, err := m.Tuple([]json.RawMessage{appendString(nil, "Zoë"+newCharacters)})
	if want := []string{"zoë" + newCharacters}; err != nil || !slices.Equal(tuple, want) {
		t.Errorf("got %q, %v; want %q", tuple, err, want)
	}
}

func TestDeliveredKeys_LeaveCharactersOfALaterUnicodeAsTheyAre(t *testing.T) {
	spec := keyedSpec("x:{a}", "varchar(20)")
	spec.Mode, spec.Fold, spec.Encoding, spec.Columns = Invalidate, FoldBoth, "", nil
	m, err := Compile(spec, 1, keyedColumns("utf8mb4_0900_ai_ci", "varchar(20)"))
	if err != nil {
		t.Fatal(err)
	}

	tuple, err := m.Tuple([]json.RawMessage{appendString(nil, "Zoë"+newCharacters)})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"x:Zoë" + newCharacters, "x:zoë" + newCharacters, "x:zoe" + newCharacters}
	if keys := m.DeliveredKeys(tuple); !slices.Equal(keys, want) {
		t.Errorf("got %q, want %q", keys, want)
	}
}
