package explain

import (
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// IncidentCause names a failing server and the cause, in words that anybody may read.
func IncidentCause(x api.Incident) string {
	return fmt.Sprintf("%s %s is failing: %s", x.Kind, x.Server, x.Cause)
}

// IncidentEvidence returns the address and the server's own error, to follow [IncidentCause]. It returns "" if they were withheld.
func IncidentEvidence(x api.Incident) string {
	switch {
	case x.Address == "":
		return ""
	case x.Error == "":
		return fmt.Sprintf(" (while %s at %s)", x.Activity, x.Address)
	}
	return fmt.Sprintf(" (while %s at %s: %s)", x.Activity, x.Address, x.Error)
}

// Incidents returns one explanation for each failure of a server, however many caches it holds up.
func Incidents(caches []api.Cache) (all []api.Why) {
	var incidents []api.Incident
	affected := map[string][]string{} // by cause
	for _, c := range caches {
		if c.Incident == nil {
			continue
		}
		cause := IncidentCause(*c.Incident)
		if affected[cause] == nil {
			incidents = append(incidents, *c.Incident)
		}
		affected[cause] = append(affected[cause], c.Name)
	}

	for _, x := range incidents {
		names := affected[IncidentCause(x)]
		impact := fmt.Sprintf("It affects %s: %s.", counted(len(names), "cache"), text.List(names))
		all = append(all, api.Why{Text: sentence("The " + IncidentCause(x) + IncidentEvidence(x)), SinceMs: x.SinceMs, Next: x.Next,
			Children: []api.Why{{Text: impact}}})
	}
	return all
}

// IncidentOf returns the incident of a server that holds up one of the caches, or nil.
func IncidentOf(caches []api.Cache, kind, server string) *api.Incident {
	at := slices.IndexFunc(caches, func(c api.Cache) bool {
		return c.Incident != nil && c.Incident.Kind == kind && c.Incident.Server == server
	})
	if at < 0 {
		return nil
	}
	return caches[at].Incident
}

// OutdatedTokens explains the access tokens whose clients are refused, or soon will be.
func OutdatedTokens(tokens []api.OutdatedToken) (all []api.Why) {
	const effect = "Clients that send it lose their locks, and their instances count as lost."
	for _, t := range tokens {
		why := api.Why{SinceMs: max(1, t.AgeMs), Past: true}
		requests := text.Count(t.Requests, "request")

		switch {
		case t.Name == "":
			why.Text = fmt.Sprintf("The cluster has refused %s with a revoked or outdated access token. %s", requests, effect)
			why.Next = "Give those clients a valid token."
		case t.Refused:
			why.Text = fmt.Sprintf("The cluster has refused %s with an outdated secret of the access token %s. %s", requests, t.Name, effect)
			why.Next = "Give those clients the current secret. If it is lost, create another: quiesce token renew " + argument(t.Name)
		default:
			why.Text = fmt.Sprintf("Clients have sent %s with the previous secret of the access token %s.", requests, t.Name)
			why.Next = "Give them the new secret before you finish the renewal."
		}
		all = append(all, why)
	}
	return all
}
