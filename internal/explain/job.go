package explain

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// FailingJob explains that the last run of a scheduled job has failed, or is overdue.
func FailingJob(service string, job api.Job) api.Why {
	run := fmt.Sprintf("The job %s of %s, in its run for %s,", job.Name, service, text.UnixTime(job.Due))
	instance := service + "/" + job.Where
	if job.Result == api.JobOverdue {
		return api.Why{Text: fmt.Sprintf("%s was still running on %s when the next run was due.", run, instance),
			Next: "Look at that instance's log. If the run hangs, end it with its instance: quiesce instance drain " + text.Shell(instance) + " --kill-in 30s"}
	}
	return api.Why{Text: fmt.Sprintf("%s has failed on %s.", run, instance),
		Next: `Search that instance's log for "a scheduled run has failed". The run is not repeated, and this ends with the next success.`}
}

// SpoiledCaches explains that the release of a failed rollout may have stored wrong values.
func SpoiledCaches(service string, caches []string) api.Why {
	var commands []string
	for _, name := range caches {
		commands = append(commands, "quiesce cache repair "+text.Shell(name)+" --all")
	}
	return api.Why{Text: "The release may have stored wrong values in the typed caches of " + service + ", and a rollback leaves those.",
		Next: "If it has, invalidate them gradually after the rollback: " + strings.Join(commands, " && ")}
}
