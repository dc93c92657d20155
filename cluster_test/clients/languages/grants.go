package languages

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// grant is the work of one program under one token.
type grant struct {
	language                string
	token                   uint64
	firstMicros, lastMicros int64
}

// grantsIn reads the output of a competitor, which may still be writing its last line.
func grantsIn(language, output string) (all []grant) {
	for line := range strings.Lines(output) {
		var token uint64
		var micros int64
		if _, err := fmt.Sscanf(line, "work %d %d", &token, &micros); err != nil || !strings.HasSuffix(line, "\n") {
			continue
		}
		if len(all) == 0 || all[len(all)-1].token != token {
			all = append(all, grant{language: language, token: token, firstMicros: micros})
		}
		all[len(all)-1].lastMicros = micros
	}
	return all
}

// overlapsIn describes each grant whose work began before that of a grant with a lower token had ended.
func overlapsIn(all []grant) (overlaps []string) {
	var latest grant // the one whose work ended last so far
	for _, g := range slices.SortedFunc(slices.Values(all), func(a, b grant) int { return cmp.Compare(a.token, b.token) }) {
		if g.firstMicros < latest.lastMicros || g.token == latest.token {
			overlaps = append(overlaps, fmt.Sprintf("%s began with token %d, and %s worked with token %d until %d µs later",
				g.language, g.token, latest.language, latest.token, latest.lastMicros-g.firstMicros))
		}
		if g.lastMicros > latest.lastMicros {
			latest = g
		}
	}
	return overlaps
}
