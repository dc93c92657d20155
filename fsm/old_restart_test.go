package fsm

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"os"
	"strings"
	"testing"
)

// The scripts in testdata/legacy have restarts of earlier levels, in the format of TestScenarios. Each history ends with the digest
// to which the release 78b3b0cc has replayed it. Never regenerate them: another digest means that replicas of two versions differ.
func TestLegacyRollouts_ReplayToTheStateThatTheirReleaseReached(t *testing.T) {
	t.Parallel()
	for _, level := range []int{2, 6, 7, 8} {
		packed, err := os.Open(fmt.Sprintf("testdata/legacy/level%d.txt.gz", level))
		if err != nil {
			t.Fatal(err)
		}
		defer packed.Close()
		script, err := gzip.NewReader(packed)
		if err != nil {
			t.Fatal(err)
		}

		s, histories := New(), 0
		lines := bufio.NewScanner(script)
		for lines.Scan() {
			want, isEnd := strings.CutPrefix(lines.Text(), "= ")
			if !isEnd {
				s.Apply(parseCommand(t, lines.Text()))
				continue
			}

			if histories++; s.Digest().String() != want {
				t.Errorf("level %d, history %d: got the digest %s, want %s", level, histories, s.Digest(), want)
			}
			s = New()
		}
		if lines.Err() != nil || histories == 0 {
			t.Errorf("level %d: got %d histories and the error %v, want some and none", level, histories, lines.Err())
		}
	}
}
