package httpapi

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/legacy"
)

// The API of release 51764f6 is deprecated, and is not in the OpenAPI document. Its routes answer in its words. Routes
// that kept their path cannot know their caller's release, so they have former fields beside the present ones.

// legacyNouns has the renamed beginnings of paths and of the names of operations.
var legacyNouns = map[string]string{"plans": "rollouts", "passes": "reconciliations"}

// legacyMetrics maps present names of metrics to former ones, and legacyLabels the values of their labels state and
// class.
var (
	legacyMetrics = map[string]string{
		"quiesce_drains_over_budget_total":         "quiesce_drain_overdrafts_total",
		"quiesce_mapping_needs_reconciliation":     "quiesce_mapping_in_doubt",
		"quiesce_reconciliation_clean_age_seconds": "quiesce_pass_clean_age_seconds",
		"quiesce_reconciliation_differences":       "quiesce_pass_differences",
		"quiesce_reconciliation_throttled":         "quiesce_pass_throttled",
		"quiesce_reconciliations":                  "quiesce_passes",
	}
	legacyLabels = map[[2]string]string{{"state", api.ReconciliationAwaitingApproval}: "held", {"class", api.ClassOrphan}: "extra"}
)

// headerLegacy marks a request that came by a former path, also after it was forwarded to the leader.
const headerLegacy = "Quiesce-Legacy"

// presentRoute returns the request with its present path, so that it passes the same checks as any other.
func presentRoute(r *http.Request) *http.Request {
	rest, versioned := strings.CutPrefix(r.URL.Path, "/v1/")
	noun, _, _ := strings.Cut(rest, "/")
	present, renamed := legacyNouns[noun]
	if !versioned || !renamed {
		return r
	}
	r = r.Clone(r.Context())
	r.URL.Path, r.URL.RawPath = "/v1/"+present+rest[len(noun):], ""
	r.Header.Set(headerLegacy, "1")
	if query := r.URL.Query(); query.Get("state") == "held" {
		query["state"][0] = api.ReconciliationAwaitingApproval
		r.URL.RawQuery = query.Encode()
	}
	return r
}

// presentOp returns the present name of an operation of a batch.
func presentOp(name string) string {
	noun, verb, _ := strings.Cut(name, ".")
	if present, renamed := legacyNouns[noun]; renamed {
		return present + "." + verb
	}
	return name
}

// legacyAnswer returns the body of an answer. former reports whether the caller used a former path or operation.
func (s *Server) legacyAnswer(body any, former bool) any {
	switch body.(type) {
	case api.Rollouts, api.RolloutStatus, api.Reconciliation, api.Reconciliations: // they have former paths of their own
		if !former {
			return body
		}
	}
	if s.documentedOnly {
		return body
	}
	return legacy.Answer(body, former)
}

func legacyProblem(p api.Problem, former bool) api.Problem {
	if code, renamed := legacy.Codes[p.Code]; renamed && former {
		p.Type, p.Code = strings.TrimSuffix(p.Type, string(p.Code))+string(code), code
	}
	return p
}

// inOrder visits the rows of a page: the newest first, or at a former path the oldest.
func inOrder[V any](p *page, newest, oldest func(uint64, func(V) bool), visit func(V) bool) {
	if p.oldestFirst {
		oldest(p.before(), visit)
	} else {
		newest(p.before(), visit)
	}
}

// legacyKey returns the idempotency key that an operation has of its own, or nil. ofBatch is the key of its batch.
func legacyKey(o api.BatchOp, ofBatch *fsm.Key) (*fsm.Key, *refusal) {
	//lint:ignore SA1019 this is where they are served
	key, acked := o.Key, o.Acked
	switch {
	case key == "" && acked == 0:
		return nil, nil
	case ofBatch != nil:
		return nil, invalid("key", "must be absent in a batch with the header "+api.HeaderIdempotencyKey)
	}
	return parseKey("key", key, "acked", acked, func() uint64 { return fingerprint(o.Body, o.Op, o.ID, strconv.FormatUint(o.IfMatch, 10)) })
}

// withLegacyMetrics repeats renamed metrics under their former names, so that alerts on them still fire.
func withLegacyMetrics(present prometheus.Gatherer) prometheus.GathererFunc {
	return func() ([]*dto.MetricFamily, error) {
		families, err := present.Gather()
		for _, f := range families {
			if name, renamed := legacyMetrics[f.GetName()]; renamed {
				families = append(families, legacyFamily(name, f))
			}
		}
		return families, err
	}
}

func legacyFamily(name string, f *dto.MetricFamily) *dto.MetricFamily {
	out := &dto.MetricFamily{Name: &name, Help: new("Deprecated: use " + f.GetName() + "."), Type: f.Type}
	for _, m := range f.Metric {
		labels := slices.Clone(m.Label)
		for i, l := range labels {
			if former, renamed := legacyLabels[[2]string{l.GetName(), l.GetValue()}]; renamed {
				labels[i] = &dto.LabelPair{Name: l.Name, Value: &former}
			}
		}
		out.Metric = append(out.Metric, &dto.Metric{Label: labels, Gauge: m.Gauge, Counter: m.Counter})
	}
	return out
}
