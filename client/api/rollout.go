package api

// Rollout intents.
const (
	RolloutRestart  = "restart"
	RolloutShutdown = "shutdown"
)

// Rollout states. A rollout ends as succeeded, failed or cancelled.
const (
	RolloutDraft     = "draft"
	RolloutRunning   = "running"
	RolloutPaused    = "paused"
	RolloutSucceeded = "succeeded"
	RolloutFailed    = "failed"
	RolloutCancelled = "cancelled"
)

// States of one instance in a rollout.
const (
	TargetPending  = "pending"
	TargetQueued   = "queued"   // asked to drain, not granted yet
	TargetDraining = "draining" // granted
	TargetWaiting  = "waiting"  // it left; its successor is not available yet
	TargetDone     = "done"
	TargetUndone   = "undone"  // the drain was undone: the rollout leaves the instance alone
	TargetSkipped  = "skipped" // it had ended before its turn
	TargetFailed   = "failed"  // lost or forced, or no successor came in time
)

// NewRollout describes a rollout. It is a draft until it is started.
type NewRollout struct {
	RolloutRules
	Start  bool `json:"start,omitempty" doc:"Start it at once"`
	DryRun bool `json:"dry_run,omitempty" doc:"Return the steps and the estimated time, and create nothing"`
}

// RolloutRules select the services to restart or shut down, and how.
type RolloutRules struct {
	Intent        string   `json:"intent" enum:"restart,shutdown"`
	Services      []string `json:"services" minItems:"1" maxItems:"16" doc:"In any order: the rollout follows depends_on, and returns its own order"`
	AllowZero     bool     `json:"allow_zero,omitempty" doc:"Confirms that a shutdown leaves no instance. The budget of a service does not apply while such a rollout stops it"`
	Canary        uint32   `json:"canary,omitempty" maximum:"1000" doc:"Number of instances of each service that come first"`
	CanaryPercent uint32   `json:"canary_percent,omitempty" maximum:"100" doc:"Rounded up"`
	Wave          uint32   `json:"wave,omitempty" maximum:"1000" doc:"Number of instances at a time; the next ones follow when all are done. 0: as many as the budget allows, without waiting for the slowest"`
	WavePercent   uint32   `json:"wave_percent,omitempty" maximum:"100" doc:"Rounded up"`
	ObserveMs     uint64   `json:"observe_ms,omitempty" maximum:"86400000" doc:"How long to observe the service after the canary; the rollout then continues if no instance was lost"`
	PauseAfter    bool     `json:"pause_after_canary,omitempty" doc:"After the observation, wait until the rollout is resumed"`
	HaltAfter     uint32   `json:"halt_after,omitempty" maximum:"1000" doc:"The rollout fails when this many new instances of a service have failed, or are missing; 0 means 1"`
	DeadlineMs    uint64   `json:"deadline_ms,omitempty" maximum:"604800000" doc:"Time after its start when the rollout fails if it has not ended; 0: none"`
	Reason        string   `json:"reason,omitempty" maxLength:"256"`
	Release       string   `json:"release,omitempty" maxLength:"64" doc:"Only for a restart: restart the instances that report another release, and fail if one starts with another"`
	IgnoreErrors  bool     `json:"ignore_errors,omitempty" doc:"Go on even if a new instance fails clearly more requests than the outdated ones"`
}

// RolloutWish is the body of start, pause, resume and cancel.
type RolloutWish struct {
	Reason string `json:"reason,omitempty" maxLength:"256"`
	Failed bool   `json:"failed,omitempty" doc:"For cancel: a check has failed, so the rollout ends as failed"`
}

// Rollout is a rollout with its progress.
type Rollout struct {
	ID uint64 `json:"id,omitempty"`
	RolloutRules
	State              string        `json:"state"`
	Why                string        `json:"why,omitempty" doc:"Why it is paused or has ended, or what it waits for"`
	Steps              []RolloutStep `json:"steps" doc:"One for each service, in order"`
	Step               int           `json:"step" doc:"Index of the current step, from 0"`
	Stage              string        `json:"stage,omitempty" enum:",canary,observing,waves" doc:"Stage of the current step"`
	Failures           int           `json:"failures"`
	Done               int           `json:"done" doc:"Instances that are done"`
	Total              int           `json:"total"`
	AgeMs              uint64        `json:"age_ms" doc:"Since it was created"`
	RunsForMs          uint64        `json:"runs_for_ms,omitempty" doc:"From its start to its end, or until now"`
	ObserveRemainingMs uint64        `json:"observe_remaining_ms,omitempty"`
	DeadlineInMs       uint64        `json:"deadline_in_ms,omitempty"`
	Estimate           *Estimate     `json:"estimate,omitempty" doc:"For a dry run and a draft"`
	Index              uint64        `json:"index"`

	Unreached []string `json:"unreached,omitempty" doc:"Lost instances that it has not stopped and that may still be running, as service/name"`

	PausedAfterCanary bool `json:"paused_after_canary,omitempty" doc:"It has observed its canary, and waits to be resumed because of pause_after_canary"`
}

// RolloutStatus is the answer to the commands of a rollout.
type RolloutStatus struct {
	ID      uint64   `json:"id,omitempty"`
	State   string   `json:"state"`
	Rollout *Rollout `json:"rollout,omitempty" doc:"For a dry run: the steps"`
}

// RolloutStep is one service of a rollout.
type RolloutStep struct {
	Service string          `json:"service"`
	State   string          `json:"state" enum:"pending,running,done"`
	Canary  int             `json:"canary,omitempty" doc:"Number of targets that come first"`
	Wave    int             `json:"wave,omitempty" doc:"Number of targets at a time; 0: as many as the budget allows"`
	Targets []RolloutTarget `json:"targets,omitempty" doc:"Instances that were down or outdated when the step began, in the order in which they stop, and then the lost ones; only if one rollout is requested"`
	Errors  *StepErrors     `json:"errors,omitempty" doc:"Absent unless the present leader has judged a new instance, or knows of its errors"`
}

// RolloutTarget is one instance of a step.
type RolloutTarget struct {
	ID        string `json:"id"`
	Name      string `json:"name"`
	State     string `json:"state" enum:"pending,queued,draining,waiting,done,undone,skipped,failed"`
	Successor string `json:"successor,omitempty" doc:"Id of its replacement"`
	Why       string `json:"why,omitempty"`

	SuccessorRelease string `json:"successor_release,omitempty" doc:"The release that its replacement has reported"`
	Release          string `json:"release,omitempty" doc:"The release that it has reported"`
}

// Estimate is the order of a rollout's services, and the longest time that it may take.
type Estimate struct {
	WorstMs  uint64         `json:"worst_ms" doc:"If every drain and every restart takes as long as the longest on record, or its limit if there is none"`
	Services []StepEstimate `json:"services"`
}

// StepEstimate is the part of one service.
type StepEstimate struct {
	Service   string `json:"service"`
	Instances int    `json:"instances"`
	Canary    int    `json:"canary,omitempty" doc:"Instances that come before the observation, with those of an unsuccessful rollout"`
	AtATime   int    `json:"at_a_time"`
	Rounds    int    `json:"rounds"`
	DrainMs   uint64 `json:"drain_ms" doc:"Assumed for each drain"`
	RestartMs uint64 `json:"restart_ms,omitempty" doc:"Assumed for each restart"`
	OnRecord  int    `json:"on_record" doc:"Drains on which the figures are based; 0: on the limits"`
	WorstMs   uint64 `json:"worst_ms"`

	SuspectsIn string `json:"suspects_in,omitempty" doc:"A later service that still has instances of an unsuccessful rollout, which a check of the whole system would see"`
}

// Rollouts is a page of rollouts, without the targets.
type Rollouts struct {
	Page
	Rollouts []Rollout `json:"rollouts"`
}
