package api

import "encoding/json"

// Reconciliation modes.
const (
	ReconciliationDryRun     = "dry_run"
	ReconciliationInvalidate = "invalidate"
	ReconciliationRewrite    = "rewrite"
)

// Reconciliation states. The last three are final.
const (
	ReconciliationRunning          = "running"
	ReconciliationPaused           = "paused"
	ReconciliationAwaitingApproval = "awaiting_approval"
	ReconciliationDone             = "done"
	ReconciliationFailed           = "failed"
	ReconciliationCancelled        = "cancelled"
)

// Phases of a reconciliation.
const (
	ReconciliationPhaseRows = "rows"
	ReconciliationPhaseKeys = "keys"
)

// What a reconciliation can need approval for.
const (
	ApproveCap     = "cap"
	ApproveOrphans = "orphans"
)

// ClassOrphan is the class of a key without a row. The other classes of differences are the verdicts on a key, and
// ClassUnverified.
const (
	ClassOrphan     = "orphan"
	ClassUnverified = "unverified" // the mapping only invalidates keys: their values cannot be checked
)

// ReconciliationOptions select the rows to compare, and what to do about differences.
type ReconciliationOptions struct {
	Mode           string               `json:"mode,omitempty" enum:"dry_run,invalidate,rewrite" default:"dry_run" doc:"dry_run reports differences; invalidate deletes their keys; rewrite writes them again"`
	Range          *ReconciliationRange `json:"range,omitempty" doc:"Compare only rows in this range"`
	Sample         float64              `json:"sample,omitempty" minimum:"0" maximum:"1" doc:"Share of the rows to compare, drawn at random; 0 and 1 mean all"`
	Orphans        bool                 `json:"orphans,omitempty" doc:"After the rows, look for keys without a row. Allows neither range nor sample"`
	FillMissing    bool                 `json:"fill_missing,omitempty" doc:"Also write absent keys that may be absent. Requires rewrite; they do not count towards the cap"`
	Cap            *uint64              `json:"cap,omitempty" maximum:"9007199254740991" doc:"Repairs without an approval; default: 1,000, or cap_percent of the rows if that is more"`
	CapPercent     *uint64              `json:"cap_percent,omitempty" maximum:"100" doc:"Percentage of the rows compared so far; default: 1, or 0 if cap is set"`
	ConfirmDelayMs uint64               `json:"confirm_delay_ms,omitempty" maximum:"86400000" doc:"A difference must last longer than this to count; 0 for 1 s"`
	Rate           uint64               `json:"rate,omitempty" maximum:"9007199254740991" doc:"Rows, or keys, per second; 0: as many as the load allows"`
}

// ReconciliationRange is a part of a table in the order of its primary key.
type ReconciliationRange struct {
	From []json.RawMessage `json:"from,omitempty" minItems:"1" maxItems:"16" doc:"First primary key; absent: that of the table"`
	To   []json.RawMessage `json:"to,omitempty" minItems:"1" maxItems:"16" doc:"First primary key after the range; absent: there is none"`
}

// Defaults of ReconciliationOptions.
const (
	ReconciliationCapDefault        = 1_000
	ReconciliationCapPercentDefault = 1
	ReconciliationConfirmDefaultMs  = 1_000
)

// StartReconciliation begins a reconciliation run over a mapping.
type StartReconciliation struct {
	Mapping string `json:"mapping" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$"`
	ReconciliationOptions
}

// ReconciliationStarted is the answer to StartReconciliation.
type ReconciliationStarted struct {
	ID uint64 `json:"id"`
}

// ApproveReconciliation continues a reconciliation that awaits approval.
type ApproveReconciliation struct {
	Limit uint64 `json:"limit,omitempty" maximum:"9007199254740991" doc:"Total number of repairs, or of orphan keys that may be removed. 0: as many again, or all that were found"`
	Keep  bool   `json:"keep,omitempty" doc:"The keys without a row are not cached rows. They stay, and the reconciliation ends. Only for an adopted cache"`
}

// Reconciliation is a reconciliation run.
type Reconciliation struct {
	ID             uint64                  `json:"id"`
	Mapping        string                  `json:"mapping"`
	Revision       uint64                  `json:"revision" doc:"Revision of the mapping when the reconciliation began"`
	Mode           string                  `json:"mode"`
	State          string                  `json:"state" enum:"running,paused,awaiting_approval,done,failed,cancelled"`
	Phase          string                  `json:"phase" enum:"rows,keys" doc:"Present or last phase"`
	ApprovalFor    string                  `json:"approval_for,omitempty" enum:"cap,orphans" doc:"What needs approval"`
	Reason         string                  `json:"reason,omitempty" doc:"Why it failed or awaits approval"`
	Range          *ReconciliationRange    `json:"range,omitempty"`
	Sample         float64                 `json:"sample,omitempty"`
	Orphans        bool                    `json:"orphans,omitempty"`
	FillMissing    bool                    `json:"fill_missing,omitempty"`
	Cap            uint64                  `json:"cap"`
	CapPercent     uint64                  `json:"cap_percent,omitempty"`
	Allowance      uint64                  `json:"allowance" doc:"Repairs allowed so far without another approval"`
	Removals       uint64                  `json:"removals,omitempty" doc:"Orphan keys whose removal was approved"`
	ConfirmDelayMs uint64                  `json:"confirm_delay_ms"`
	Rate           uint64                  `json:"rate,omitempty"`
	Slot           string                  `json:"slot,omitempty" format:"date-time" doc:"Slot of the schedule that began it"`
	Cause          string                  `json:"cause,omitempty" doc:"Why the mapping needed it, if the cluster began it"`
	CauseCode      string                  `json:"cause_code,omitempty" doc:"Such as flushed; the wording of cause may change"`
	Failure        string                  `json:"failure,omitempty" doc:"Why it has failed, as a code that programs can rely on, such as table_changed or target_full"`
	Cursor         string                  `json:"cursor,omitempty" doc:"Last compared row key"`
	Estimate       uint64                  `json:"estimate,omitempty" doc:"Estimated number of rows to compare"`
	Percent        float64                 `json:"percent,omitempty" doc:"Percentage of them that was compared"`
	Counts         ReconciliationCounts    `json:"counts"`
	Clean          bool                    `json:"clean" doc:"It is done, and found no differences, no rows with pending changes, none that could not be compared, and no orphan keys"`
	NotComparable  []NotComparable         `json:"not_comparable,omitempty" doc:"Reasons why rows could not be compared, each with an example"`
	Filled         uint64                  `json:"filled,omitempty" doc:"Repairs of absent keys that were allowed to be absent"`
	UncheckedKeys  uint64                  `json:"unchecked_keys,omitempty" doc:"Keys that were taken for stale without a comparison, because only the application can read them"`
	UncheckedRows  uint64                  `json:"unchecked_rows,omitempty" doc:"Rows that are among the differences for that reason"`
	Keys           *ReconciliationKeys     `json:"keys,omitempty" doc:"Results of the second phase"`
	Bound          *ReconciliationBound    `json:"bound,omitempty" doc:"For a sample: the estimate for all rows"`
	Expected       ReconciliationDigest    `json:"expected" doc:"Digest of the table"`
	Actual         ReconciliationDigest    `json:"actual" doc:"Digest of the cache"`
	Progress       *ReconciliationProgress `json:"progress,omitempty" doc:"While it runs"`
	AgeMs          uint64                  `json:"age_ms"`
	TookMs         uint64                  `json:"took_ms,omitempty"`
	Index          uint64                  `json:"index" doc:"Revision of its last change"`
}

// ReconciliationProgress is the present activity of a running reconciliation. Only the leader knows it.
type ReconciliationProgress struct {
	RowsPerSecond float64 `json:"rows_per_second"`
	ETAMs         uint64  `json:"eta_ms,omitempty" doc:"Time until the phase ends; 0 if unknown"`
	Waiting       string  `json:"waiting,omitempty" doc:"What it waits for, such as target_unreachable or confirming"`
	Throttled     string  `json:"throttled,omitempty" doc:"Why it has paused because of load, such as threads_running 31 > 25"`
	Open          int     `json:"open" doc:"Differences that await confirmation"`
	ChunkRows     int     `json:"chunk_rows"`
}

// ReconciliationBound is the largest share of all rows that may differ, estimated from a sample with the given
// confidence.
type ReconciliationBound struct {
	Confidence  float64 `json:"confidence"`
	ShareAtMost float64 `json:"share_at_most"`
}

// ReconciliationCounts counts rows by result: equal, not_cached, differences, in_flight and not_comparable add up to
// rows.
type ReconciliationCounts struct {
	Rows          uint64 `json:"rows" doc:"Compared rows, without those that are left out"`
	Equal         uint64 `json:"equal" doc:"The key has the row's value"`
	FormatOnly    uint64 `json:"format_only" doc:"Of the equal ones: same value in another notation"`
	NotCached     uint64 `json:"not_cached" doc:"There is no key, which the mapping allows"`
	NotComparable uint64 `json:"not_comparable" doc:"The row makes no key, or a value cannot be read"`
	LeftOut       uint64 `json:"left_out" doc:"Not counted as rows: the mapping's where excludes them, or a key column is NULL"`
	InFlight      uint64 `json:"in_flight" doc:"No verdict, because a change was pending"`
	Stale         uint64 `json:"stale"`
	Missing       uint64 `json:"missing"`
	WrongType     uint64 `json:"wrong_type"`
	NoTTL         uint64 `json:"no_ttl"`
	Repaired      uint64 `json:"repaired"`
	Differences   uint64 `json:"differences" doc:"Confirmed differences: the sum of all classes"`
}

// NotComparable counts the rows that could not be compared for one reason.
type NotComparable struct {
	Reason string   `json:"reason"`
	Rows   uint64   `json:"rows"`
	PK     []string `json:"pk" doc:"Primary key of an example"`
	Key    string   `json:"key,omitempty" doc:"Key of the example, if the row has one"`
}

// ReconciliationKeys counts the keys of the target by the result of their check.
type ReconciliationKeys struct {
	Looked   uint64 `json:"looked" doc:"Keys that the target has scanned, approximately"`
	Matched  uint64 `json:"matched" doc:"Keys that match the mapping's templates"`
	Foreign  uint64 `json:"foreign" doc:"Of these, keys that no row can have, which are left alone"`
	InFlight uint64 `json:"in_flight" doc:"No verdict, because the row came or went meanwhile, or has a pending change"`
	Orphan   uint64 `json:"orphan" doc:"Confirmed keys without a row"`
	Removed  uint64 `json:"removed" doc:"Keys that were deleted, or whose deletion was enqueued"`
	Kept     uint64 `json:"kept,omitempty" doc:"Of the foreign keys, those without a row that an adopted cache has kept, because no change was missed or a person said so"`
}

// ReconciliationDigest is a digest of rows that does not depend on their order.
type ReconciliationDigest struct {
	Count  uint64 `json:"count"`
	Digest string `json:"digest" doc:"32 hexadecimal digits"`
}

// Reconciliations is a page of reconciliations.
type Reconciliations struct {
	Page
	Reconciliations []Reconciliation `json:"reconciliations"`
}

// Differences lists examples of the differences that a reconciliation found.
type Differences struct {
	Index       uint64       `json:"index"`
	Differences []Difference `json:"differences" doc:"At most 100"`
	Total       uint64       `json:"total" doc:"Confirmed differences, including those that are not listed"`
}

// Difference is one confirmed difference. Values of columns that the mapping masks are shown as ***.
type Difference struct {
	PK       []string `json:"pk" doc:"The mapping's key columns, in canonical form"`
	Key      string   `json:"key"`
	Class    string   `json:"class" doc:"stale, missing, wrong_type, no_ttl, wrong_ttl, unverified or orphan"`
	Expected string   `json:"expected,omitempty" doc:"Truncated"`
	Actual   string   `json:"actual,omitempty" doc:"Truncated"`
	// Where the two values begin to differ.
	ExpectedAt     uint64 `json:"expected_at,omitempty" doc:"Position of the first character of expected that differs, from 1"`
	ActualAt       uint64 `json:"actual_at,omitempty" doc:"The same for actual"`
	Member         string `json:"member,omitempty" doc:"The field or column that differs; absent if the whole value does"`
	ExpectedMember string `json:"expected_member,omitempty" doc:"Its value in the table, truncated"`
	ActualMember   string `json:"actual_member,omitempty" doc:"Its value in the cache, truncated"`

	Forgotten bool `json:"forgotten,omitempty" doc:"The values that were found are no longer known, as after a change of leader. POST /v1/keys/check reads the present ones"`
}
