package secretname

import (
	"os"
	"strings"
	"testing"
)

// The manual states these figures.
func TestIsColumn_HasItsKnownErrorsOnPublicSchemas(t *testing.T) {
	t.Parallel()
	schemas, err := os.ReadFile("testdata/schemas.txt")
	if err != nil {
		t.Fatal(err)
	}

	var secrets, harmless int
	var missed, leftOut []string
	for line := range strings.Lines(string(schemas)) {
		table, columns, _ := strings.Cut(line, " ")
		if table == "#" {
			continue
		}
		for labelled := range strings.FieldsSeq(columns) {
			column, isSecret := strings.CutPrefix(labelled, "*")
			count, errors := &harmless, &leftOut
			if isSecret {
				count, errors = &secrets, &missed
			}
			if *count++; IsColumn(table, column) != isSecret {
				*errors = append(*errors, table+"."+column)
			}
		}
	}

	if got, want := [4]int{len(missed), secrets, len(leftOut), harmless}, [4]int{15, 138, 32, 2287}; got != want {
		t.Errorf("got %v missed of all secrets and left out of all harmless columns, want %v\nmissed: %v\nleft out: %v", got, want, missed, leftOut)
	}
}
