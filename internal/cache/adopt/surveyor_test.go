package adopt

import (
	"testing"
	"time"
)

func TestSurveyor_FurtherSurveyWaitsUnlessOneIsAbandoned(t *testing.T) {
	var s Surveyor
	var taken []*survey
	for range surveysMax {
		taken = append(taken, s.take("", Subject{}))
	}
	for _, x := range taken {
		x.result.ID = "under way"
		s.giveBack(x, true)
	}
	if s.take("", Subject{}) != nil || len(s.resting) != surveysMax {
		t.Fatal("a further survey has pushed out one that is under way")
	}
	taken[0].left = time.Now().Add(-2 * abandonedAfter)
	if s.take("", Subject{}) == nil {
		t.Fatal("an abandoned survey has kept its place")
	}
	if s.resting[0] != taken[1] {
		t.Error("the wrong survey was dropped")
	}
}
