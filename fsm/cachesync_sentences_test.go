package fsm

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

// The nodes of earlier releases compare these texts, and old entries must replay to the same state.
func TestStoredCauses_StayAsTheyWere(t *testing.T) {
	t.Parallel()
	texts := fmt.Sprint(storedCauses, storedRemedies, storedRespelled, CrashCleanExit,
		[]string{whyCanaryThrough, whyLostAwaited, whyLostReplaced, whyScaledAway, whyNotBack})
	if got, want := fmt.Sprintf("%.8x", sha256.Sum256([]byte(texts))), "cdfd9b76811e37f7"; got != want {
		t.Errorf("the stored texts have the digest %s, want %s; only a new cause may change it", got, want)
	}
}

func TestCause_HasTheCodeAndDetailOfItsText(t *testing.T) {
	t.Parallel()
	for stored, want := range map[Cause]string{
		"":                                       ": ",
		"Redis was flushed, or has evicted keys": "flushed: ",
		"Redis was flushed, or has evicted keys, as someone says":  "described: Redis was flushed, or has evicted keys, as someone says",
		"a key of another type was not removed: u:7 is not a hash": "other_type: u:7 is not a hash",
		"the table changed: column a is gone":                      "table_changed: column a is gone",
	} {
		if got := fmt.Sprint(stored.Code(), ": ", stored.Detail()); got != want {
			t.Errorf("%q is read as %q, want %q", stored, got, want)
		}
	}

	for _, stored := range storedCauses {
		if got := stored.code.Cause().Code(); got != stored.code {
			t.Errorf("%q has the code %s, want %s", stored.text, got, stored.code)
		}
	}
}

func TestTableChange_IsReadAgainEvenIfItsRemedyWasCutOff(t *testing.T) {
	t.Parallel()
	for remedy := RemedyUnknown; remedy <= RemedyRestore; remedy++ {
		for _, what := range []string{"a; b", strings.Repeat("ä", 100)} {
			want := TableChange{What: what, Remedy: remedy}
			if got := TableChangeOf(CauseTableChanged.With(want.Stored()).Detail()); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
	}
}

func TestTableChange_OfAColumnIsNeverThatOfItsTable(t *testing.T) {
	t.Parallel()
	const what = "column a is gone, or the source's account may not see it"
	for _, remedy := range []Remedy{RemedyConfirm, RemedyRevise} {
		stored := TableChange{What: what, Remedy: remedy}.Stored()
		for length := range len(stored) {
			if got := TableChangeOf(stored[:length]); got.Remedy == RemedyRestore || got.What != what[:min(length, len(what))] {
				t.Fatalf("%q is read as %+v", stored[:length], got)
			}
		}
	}
}
