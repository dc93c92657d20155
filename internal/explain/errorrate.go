package explain

import (
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// nameBytesMax leaves room for the figures in the reason of a rollout, which has at most api.ReasonBytesMax bytes.
const nameBytesMax = 76

// WorseRelease describes the errors of a new instance, on one route or, if that is "", in all.
func WorseRelease(service, instance, route string, own, former api.RequestCount) string {
	return text.Clip(service+"/"+instance, nameBytesMax) + " " + comparison(route, own, former)
}

// StalledRelease describes the requests that a new instance does not answer.
func StalledRelease(service, instance, route string, requests, waitedMs uint64) string {
	return fmt.Sprintf("%s has answered none of its last %s on %s for %d s, far longer than the former release takes",
		text.Clip(service+"/"+instance, nameBytesMax), text.Count(requests, "request"), text.Clip(route, nameBytesMax), waitedMs/1000)
}

// StepErrors returns what is known about the errors in a step of a rollout, or "" if the step has not begun or restarts nothing.
func StepErrors(p api.Rollout, step api.RolloutStep) string {
	switch {
	case p.Intent != api.RolloutRestart || step.State == "pending":
		return ""
	case p.IgnoreErrors:
		return "Errors were not judged, because the rollout was created with --ignore-errors."
	case step.Errors == nil:
		return "Errors were not judged, because the leader has not seen enough requests to both new and outdated instances."
	}
	return "The new instances " + comparison("", step.Errors.New, step.Errors.Former) + "."
}

func comparison(route string, own, former api.RequestCount) string {
	if route != "" {
		route = " on " + text.Clip(route, nameBytesMax)
	}
	return fmt.Sprintf("failed %s of %s%s, and the former release %s of %s",
		text.Thousands(own.Errors), text.Count(own.Requests, "request"), route, text.Thousands(former.Errors), text.Thousands(former.Requests))
}

// Outage explains that a service fails most of its requests.
func Outage(service string, recent api.RequestCount) api.Why {
	return api.Why{
		Text: fmt.Sprintf("%s has answered most requests with a server error, or not at all, for more than a minute, lately %s of %s.",
			service, text.Thousands(recent.Errors), text.Thousands(recent.Requests)),
		Next: "Look at the logs of its instances, and at the servers and services that it needs.",
	}
}
