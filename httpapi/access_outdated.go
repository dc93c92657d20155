package httpapi

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

// outdatedShownFor is how long a token is reported after the last request with an outdated secret.
const outdatedShownFor = 2 * time.Minute

// outdatedTokens counts the recent requests with outdated secrets, because their senders otherwise look like dead processes. All
// unknown tokens share the empty name, so strangers cannot make it grow.
type outdatedTokens struct {
	mu     sync.Mutex
	byName map[string]outdatedUse
}

type outdatedUse struct {
	refused  bool
	requests uint64
	last     time.Time
}

func (u outdatedUse) isOver() bool { return time.Since(u.last) > outdatedShownFor }

// note counts a request, and reports whether it is the first of a series.
func (o *outdatedTokens) note(name string, refused bool) (first bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byName == nil {
		o.byName = map[string]outdatedUse{}
	}

	use := o.byName[name]
	switch {
	case use.isOver(), refused && !use.refused:
		maps.DeleteFunc(o.byName, func(_ string, other outdatedUse) bool { return other.isOver() })
		use = outdatedUse{refused: refused}
	case use.refused && !refused: // the refusals of an even older secret matter more
		return false
	}

	use.requests++
	use.last = time.Now()
	o.byName[name] = use
	return use.requests == 1
}

// shownTo returns what a caller may know. Only administrators may list tokens, so all others get one sum of the refusals.
func (o *outdatedTokens) shownTo(who caller) (all []api.OutdatedToken) {
	o.mu.Lock()
	defer o.mu.Unlock()

	for _, name := range slices.Sorted(maps.Keys(o.byName)) {
		use := o.byName[name]
		ageMs := uint64(time.Since(use.last).Milliseconds())
		switch {
		case use.isOver():
		case who.rights.Any(access.Admin):
			all = append(all, api.OutdatedToken{Name: name, Refused: use.refused, Unknown: name == "", Requests: use.requests, AgeMs: ageMs})
		case use.refused && len(all) == 0:
			all = append(all, api.OutdatedToken{Refused: true, Unknown: name == "", Requests: use.requests, AgeMs: ageMs})
		case use.refused:
			all[0].Unknown = false // only the first name can be empty
			all[0].Requests += use.requests
			all[0].AgeMs = min(all[0].AgeMs, ageMs)
		}
	}
	return all
}

// noteRefusedToken counts a refusal, and logs the first of a series. name is empty if the cluster has no such token.
func (s *Server) noteRefusedToken(r *http.Request, name string) {
	if s.outdated.note(name, true) {
		s.log.Warn("refusing requests with a revoked or outdated access token; give the client a valid one",
			"token", cmp.Or(name, "(unknown)"), "from", r.RemoteAddr)
	}
}

// refusalHint returns a possible cause of lost instances while the cluster refuses access tokens.
func (s *Server) refusalHint(who caller) []api.Why {
	if !slices.ContainsFunc(s.outdated.shownTo(who), func(t api.OutdatedToken) bool { return t.Refused }) {
		return nil
	}
	return []api.Why{{Text: "The cluster is refusing an access token, so a lost instance may still be running.", Next: "quiesce why cluster"}}
}
