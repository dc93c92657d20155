package api

// Default times of a service.
const (
	MinReadyDefaultMs    = 10_000
	RestartWaitDefaultMs = 120_000
	LostWaitDefaultMs    = 120_000
)

// PutService declares a service or changes it. It has at most one of the four budgets; none means max_unavailable 1.
// The switches read_only and freeze stay unchanged if they are absent. So an application that declares its service at
// every start does not undo what an operator has set.
type PutService struct {
	Replicas              uint32          `json:"replicas,omitempty" maximum:"50000" doc:"How many instances the service should have; 0: the highest number that was available together"`
	MaxUnavailable        uint32          `json:"max_unavailable,omitempty" minimum:"1" maximum:"50000" doc:"How many instances may be unavailable at a time, including missing ones"`
	MaxUnavailablePercent uint32          `json:"max_unavailable_percent,omitempty" minimum:"1" maximum:"100" doc:"Rounded down, but at least 1"`
	MinAvailable          uint32          `json:"min_available,omitempty" minimum:"1" maximum:"50000" doc:"How many instances must be available"`
	MinAvailablePercent   uint32          `json:"min_available_percent,omitempty" minimum:"1" maximum:"100" doc:"Rounded up"`
	MinReadyMs            *uint64         `json:"min_ready_ms,omitempty" maximum:"3600000" doc:"How long an instance must have been ready to count as available; default: 10000"`
	RestartWaitMs         *uint64         `json:"restart_wait_ms,omitempty" maximum:"3600000" doc:"How long rollouts and the cleanup wait for the replacement of an instance that left to restart; default: 120000"`
	LostWaitMs            *uint64         `json:"lost_wait_ms,omitempty" maximum:"3600000" doc:"The same for a lost instance; default: 120000"`
	DependsOn             []string        `json:"depends_on,omitempty" maxItems:"16" doc:"Services that this one needs: they stop after it and start before it"`
	ReadOnly              *bool           `json:"read_only,omitempty" doc:"Instances refuse writes and serve reads"`
	Freeze                *bool           `json:"freeze,omitempty" doc:"Grant no drains, except those over budget"`
	Cleanup               *ServiceCleanup `json:"cleanup,omitempty" doc:"Cache keys to remove after the last instance has left"`
	Reason                string          `json:"reason,omitempty" maxLength:"256" doc:"Why read_only or freeze is changed, for the audit log"`
	File                  string          `json:"file,omitempty" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$" doc:"Name of the file that declares it, for quiesce apply. If absent, it stays as it is"`
}

// ServiceCleanup selects the cache keys that are removed after the last instance has ended.
type ServiceCleanup struct {
	Target   string   `json:"target" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$"`
	Patterns []string `json:"patterns" minItems:"1" maxItems:"16" doc:"As in Redis SCAN MATCH, up to 256 bytes, with at least 2 literal bytes before the first of *?[\\"`
	DelayMs  uint64   `json:"delay_ms,omitempty" maximum:"86400000" doc:"Time before the removal. It begins when the last instance has ended, and its restart is no longer awaited"`
}

// ServiceVersion is the answer to PutService.
type ServiceVersion struct {
	Name    string `json:"name"`
	Version uint64 `json:"version"`
}

// Service is a service with its live counts.
type Service struct {
	Name                  string          `json:"name"`
	Version               uint64          `json:"version"`
	Replicas              uint32          `json:"replicas,omitempty"`
	MaxUnavailable        uint32          `json:"max_unavailable,omitempty"`
	MaxUnavailablePercent uint32          `json:"max_unavailable_percent,omitempty"`
	MinAvailable          uint32          `json:"min_available,omitempty"`
	MinAvailablePercent   uint32          `json:"min_available_percent,omitempty"`
	MinReadyMs            uint64          `json:"min_ready_ms"`
	RestartWaitMs         uint64          `json:"restart_wait_ms"`
	LostWaitMs            uint64          `json:"lost_wait_ms"`
	DependsOn             []string        `json:"depends_on,omitempty"`
	ReadOnly              bool            `json:"read_only"`
	Freeze                bool            `json:"freeze"`
	Cleanup               *ServiceCleanup `json:"cleanup,omitempty"`
	File                  string          `json:"file,omitempty" doc:"Name of the file that has declared it, with quiesce apply"`

	Expected    int            `json:"expected" doc:"replicas, or the highest number that was available together since an operator accepted a lower one"`
	Available   int            `json:"available" doc:"Ready for at least min_ready_ms"`
	Unavailable int            `json:"unavailable" doc:"Expected but not available, for any reason"`
	Room        int            `json:"room" doc:"Number of drains that could be granted now"`
	Queued      int            `json:"queued"`
	Live        map[string]int `json:"live" doc:"Live instances by state"`
	Releases    map[string]int `json:"releases,omitempty" doc:"Live instances by the release that they report"`
	CrashLoop   bool           `json:"crash_loop,omitempty" doc:"Its instances die again and again, with or without a report"`
	Outage      *RequestCount  `json:"outage,omitempty" doc:"Its recent requests, if most have got a server error for a minute; known only to the leader"`
	FailingJobs []Job          `json:"failing_jobs,omitempty" doc:"Scheduled jobs whose last run has failed or is overdue; known only to the leader"`
	Stale       []StaleValues  `json:"stale,omitempty" doc:"Caches of its instances that keep serving stale values; known only to the leader"`
	Drains      DrainRecord    `json:"drains"`
	Index       uint64         `json:"index" doc:"Revision of its last change"`
}

// DrainRecord has statistics of a service's earlier drains.
type DrainRecord struct {
	Grants     uint64 `json:"grants"`
	OverBudget uint64 `json:"over_budget"`
	Forced     uint64 `json:"forced"`
	Lost       uint64 `json:"lost"`
	Undone     uint64 `json:"undone"`
	WorstMs    uint64 `json:"worst_ms,omitempty" doc:"Longest of the last 32 drains, from the grant to the exit"`
	MedianMs   uint64 `json:"median_ms,omitempty"`
	RestartMs  uint64 `json:"restart_ms,omitempty" doc:"Longest of the last 32 restarts, from the exit until the successor is available"`

	Crashes        uint64 `json:"crashes,omitempty" doc:"Instances that have reported an end which nobody had asked for"`
	LastCrash      string `json:"last_crash,omitempty" doc:"The instance and the cause of the latest crash, for people"`
	LastCrashAgeMs uint64 `json:"last_crash_age_ms,omitempty" doc:"Time since the latest crash"`
}

// Services is a page of services.
type Services struct {
	Page
	Services []Service `json:"services"`
}
