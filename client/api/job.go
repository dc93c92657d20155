package api

// Limits of what an instance reports about itself.
const (
	JobsMax         = 256
	JobNameBytesMax = NameBytesMax - len("/2006-01-02T15:04:05Z") // the lock of a run has its time too
	TypedCachesMax  = 64
)

// Results of a run of a scheduled job.
const (
	JobOverdue   = "overdue" // it was still running when the next run was due
	JobExcused   = "excused" // it was overdue, and an earlier run has succeeded since
	JobFailed    = "failed"
	JobSucceeded = "succeeded"
)

// Job is a scheduled job, with the latest of its runs of which the sender knows, on any instance of the service.
type Job struct {
	Name   string `json:"name" minLength:"1" maxLength:"235"`
	Due    int64  `json:"due,omitempty" minimum:"0" maximum:"9007199254740991" doc:"The time for which that run was scheduled, in seconds since 1970; absent if no run is known"`
	Result string `json:"result,omitempty" enum:"overdue,excused,failed,succeeded" doc:"overdue: it was still running when the next run was due; excused: an earlier run has succeeded since then"`
	Where  string `json:"where,omitempty" maxLength:"256" doc:"The name of that run's instance"`
}

// resultRanks orders the results of one run. An instance that could not get the lock reports a failure, although another may succeed.
var resultRanks = map[string]int{JobOverdue: 1, JobExcused: 2, JobFailed: 3, JobSucceeded: 4}

// Supersedes reports whether the job has a later run than another, or a later result of the same run.
func (j Job) Supersedes(other Job) bool {
	if j.Due != other.Due {
		return j.Due > other.Due
	}
	return resultRanks[j.Result] > resultRanks[other.Result]
}
