package history_test

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/history"
)

func TestCheckRevocation_WantsOneMomentForAllRequests(t *testing.T) {
	allowed := func(call, end int64) history.Use { return history.Use{Call: call, Return: end, Allowed: true} }
	refused := func(call, end int64) history.Use { return history.Use{Call: call, Return: end} }
	for name, c := range map[string]struct {
		uses []history.Use
		ok   bool
	}{
		"nobody used it":                    {nil, true},
		"allowed before, refused after":     {[]history.Use{allowed(1, 5), refused(25, 30)}, true},
		"all at once":                       {[]history.Use{allowed(5, 40), refused(5, 40)}, true},
		"the answer to the revocation late": {[]history.Use{allowed(12, 13), refused(14, 15)}, true},
		"allowed after it":                  {[]history.Use{allowed(21, 22)}, false},
		"refused before it":                 {[]history.Use{refused(1, 9)}, false},
		"refused, then allowed":             {[]history.Use{refused(11, 12), allowed(13, 14)}, false},
	} {
		if err := history.CheckRevocation(c.uses, 10, 20); (err == nil) != c.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}
