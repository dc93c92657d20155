package alert

import (
	"fmt"
	"maps"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
)

// Format is the form of a webhook's body.
type Format string

// The formats. The empty one means FormatQuiesce.
const (
	FormatQuiesce      Format = "quiesce"      // a Notice
	FormatAlertmanager Format = "alertmanager" // for POST /api/v2/alerts
	FormatSlack        Format = "slack"        // for an incoming webhook
)

// Formats lists all formats.
var Formats = []Format{FormatQuiesce, FormatAlertmanager, FormatSlack}

// renewals is how often in Config.Repeat a firing alert is sent to Alertmanager, which ends it if none arrives in that
// time. So an alert also ends if its condition did while the leader changed.
const renewals = 5

// body returns what the hook is sent for a notice, as a value for JSON. A firing alert is valid for the given time.
func (h Hook) body(n Notice, valid time.Duration) any {
	n.Text = n.sentence()
	switch h.Format {
	case FormatAlertmanager:
		return []postableAlert{alertOf(n, valid)}
	case FormatSlack:
		return slackMessageOf(n)
	}
	return n
}

// postableAlert is an alert of Alertmanager's API. Its labels identify it, so they have nothing that changes while the
// condition holds, such as a count or the leader.
type postableAlert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
}

var alertNames = map[Kind]string{DeadLetter: "QuiesceDeadLetter", Lag: "QuiesceLag", Need: "QuiesceNeedsReconciliation",
	Divergence: "QuiesceDivergence", AwaitingApproval: "QuiesceAwaitingApproval", Cache: "QuiesceCache",
	CrashLoop: "QuiesceCrashLoop", Outage: "QuiesceServiceOutage", Rollout: "QuiesceRolloutFailed", Job: "QuiesceJobFailed",
	Blocker: "QuiesceBlockingTransaction"}

// clockSkewMax is how far the leader's clock may be ahead of Alertmanager's.
const clockSkewMax = 5 * time.Second

func alertOf(n Notice, valid time.Duration) postableAlert {
	a := postableAlert{
		Labels: map[string]string{"alertname": alertNames[n.Kind], "severity": "warning", "cluster_id": n.Cluster, "mapping": n.Mapping,
			"service": n.Service, "job_name": n.Job, "source": n.Source},
		Annotations: map[string]string{"summary": n.Text},
		StartsAt:    n.began.UTC(),
		EndsAt:      n.At.Add(-clockSkewMax), // an end in the future of Alertmanager's clock would keep the alert firing
	}
	maps.DeleteFunc(a.Labels, func(_, value string) bool { return value == "" })
	if n.State == Firing {
		a.EndsAt = n.At.Add(valid)
	} else if a.EndsAt.Before(a.StartsAt) { // which Alertmanager would refuse
		a.EndsAt = a.StartsAt
	}
	return a
}

// sentence describes the condition and the next step for a person.
func (n Notice) sentence() string {
	var what, next string
	switch n.Kind {
	case CrashLoop, Outage, Rollout, Job, Blocker:
		switch {
		case n.State == Resolved:
			return "Resolved: " + n.why.Text
		case n.why.Next == "":
			return n.why.Text + " See: quiesce why " + n.Service
		case n.Kind == Blocker:
			return n.why.Text + " See `quiesce transaction ls`. Next: " + n.why.Next
		}
		return n.why.Text + " " + n.why.Next
	case DeadLetter:
		what, next = fmt.Sprintf("has dead letters (%d)", n.Count), "quiesce outbox dead ls"
	case Lag:
		what, next = fmt.Sprintf("is %s behind", time.Duration(n.LagMs/1000)*time.Second), "quiesce cache status"
	case Need:
		what, next = fmt.Sprintf("may have missed changes (%s)", n.Cause), "quiesce cache status"
	case Divergence:
		what, next = fmt.Sprintf("differed from its table (keys: %d)", n.Count), fmt.Sprint("quiesce reconciliation show ", n.Reconciliation)
	case AwaitingApproval:
		what, next = "has a reconciliation that awaits approval", fmt.Sprint("quiesce reconciliation show ", n.Reconciliation)
		if n.Cause == api.ApproveOrphans {
			what += ", because keys without a row may be stale, or may be data that exists only in Redis"
			next = "quiesce why cache/" + n.Mapping
		}
	case Cache:
		what, next = fmt.Sprintf("is not in step with its table (%s)", n.Reason), "quiesce cache status "+n.Mapping
	}
	if n.State == Resolved {
		return fmt.Sprintf("Resolved: cache %s %s.", n.Mapping, what)
	}
	if x := n.Incident; x != nil {
		what += ", because " + explain.IncidentCause(*x) + explain.IncidentEvidence(*x)
	}
	return fmt.Sprintf("Cache %s %s. See: %s", n.Mapping, what, next)
}
