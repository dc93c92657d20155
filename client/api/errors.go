package api

import "net/http"

// Code identifies an error, for programs. Codes are stable; titles and details are for people.
type Code string

// The request itself is invalid.
const (
	CodeMalformed        Code = "malformed"
	CodeInvalid          Code = "invalid"
	CodeMappingInvalid   Code = "mapping_invalid"
	CodePKInvalid        Code = "pk_invalid"
	CodeKeyReused        Code = "idempotency_key_reused"
	CodeKeyAcknowledged  Code = "idempotency_key_acknowledged"
	CodeNotFound         Code = "not_found"
	CodeMethodNotAllowed Code = "method_not_allowed"
	CodeMediaType        Code = "unsupported_media_type"
	CodeBodyTooLarge     Code = "body_too_large"
	CodeURITooLong       Code = "uri_too_long"
	CodeHeadersTooLarge  Code = "headers_too_large"
	CodeTokenNeeded      Code = "token_needed"
	CodeTokenInvalid     Code = "token_invalid"
	CodeForbidden        Code = "forbidden"
	CodeHostUnknown      Code = "host_unknown"
	CodeCrossOrigin      Code = "cross_origin"
)

// The present state does not allow the request.
const (
	CodeSessionNotFound        Code = "session_not_found"
	CodeSessionExists          Code = "session_exists"
	CodeLockHeld               Code = "lock_held"
	CodeLockWaitTimeout        Code = "lock_wait_timeout"
	CodeNotHolder              Code = "not_holder"
	CodeTicketNotFound         Code = "ticket_not_found"
	CodeTicketEnded            Code = "ticket_ended"
	CodeWaitCancelled          Code = "wait_cancelled"
	CodeReentrancyLimit        Code = "reentrancy_limit"
	CodeNoSuccessor            Code = "no_successor"
	CodeVersionMismatch        Code = "version_mismatch"
	CodeServiceNotFound        Code = "service_not_found"
	CodeServiceInUse           Code = "service_in_use"
	CodeInstanceNotFound       Code = "instance_not_found"
	CodeInstanceState          Code = "instance_state"
	CodeNameInUse              Code = "name_in_use"
	CodeStaleIncarnation       Code = "stale_incarnation"
	CodeFenced                 Code = "fenced"
	CodeBudgetExhausted        Code = "budget_exhausted"
	CodeNotUndoable            Code = "not_undoable"
	CodeDependencyCycle        Code = "dependency_cycle"
	CodeRolloutNotFound        Code = "rollout_not_found"
	CodeRolloutState           Code = "rollout_state"
	CodeRolloutRunning         Code = "rollout_running"
	CodeZeroNotAllowed         Code = "zero_not_allowed"
	CodeCleanupNotFound        Code = "cleanup_not_found"
	CodeCleanupEnded           Code = "cleanup_ended"
	CodePatternInUse           Code = "pattern_in_use"
	CodeTrxNotFound            Code = "transaction_not_found"
	CodeMappingNotFound        Code = "mapping_not_found"
	CodeMappingInUse           Code = "mapping_in_use"
	CodeCacheRefused           Code = "cache_refused"
	CodePreparedNotFound       Code = "prepared_not_found"
	CodeReconciliationNotFound Code = "reconciliation_not_found"
	CodeReconciliationRunning  Code = "reconciliation_running"
	CodeReconciliationEnded    Code = "reconciliation_ended"
	CodeAwaitingApproval       Code = "awaiting_approval"
	CodeNoApprovalNeeded       Code = "no_approval_needed"
	CodeScheduleNotFound       Code = "schedule_not_found"
	CodeIndexAhead             Code = "index_ahead"
	CodeNodeNotFound           Code = "node_not_found"
	CodeUnsafe                 Code = "unsafe"
	CodeOlderVersion           Code = "older_version"
	CodeServerUnknown          Code = "server_unknown"
	CodeChangeRunning          Code = "change_running"
	CodeTransferFailed         Code = "transfer_failed"
	CodeTokenNotFound          Code = "token_not_found"
	CodeTokenExists            Code = "token_exists"
	CodeTokenRenewed           Code = "token_renewed"
)

// A limit is reached.
const (
	CodeKeysOutstanding Code = "idempotency_keys_outstanding"
	CodeSessionsFull    Code = "sessions_full"
	CodeLocksFull       Code = "locks_full"
	CodeTicketsFull     Code = "tickets_full"
	CodeServicesFull    Code = "services_full"
	CodeInstancesFull   Code = "instances_full"
	CodeRolloutsFull    Code = "rollouts_full"
	CodeCleanupsFull    Code = "cleanups_full"
	CodeMappingsFull    Code = "mappings_full"
	CodeOutboxFull      Code = "outbox_full"
	CodeStateFull       Code = "state_full"
	CodePausesFull      Code = "pauses_full"
	CodeStreamsFull     Code = "streams_full"
	CodeTokensFull      Code = "tokens_full"
	CodeTokenShare      Code = "token_share"
)

// The server cannot answer the request now.
const (
	CodeNotApplied        Code = "not_applied" // certainly not applied: it may be sent again
	CodeOverloaded        Code = "overloaded"
	CodeNoLeader          Code = "no_leader"     // as not_applied
	CodeDraining          Code = "draining"      // as not_applied: this node is stopping; ask another one
	CodeNotReady          Code = "not_ready"     // only from /readyz: send requests to another node
	CodeTableChanged      Code = "table_changed" // until the mapping or its table is changed
	CodeSourceUnreachable Code = "source_unreachable"
	CodeTargetUnreachable Code = "target_unreachable"
	CodeOutcomeUnknown    Code = "outcome_unknown" // may have been applied: send it again only with the same idempotency key
	CodeInternal          Code = "internal"        // a bug; the node's log has the problem's id
)

// Meaning is the status and description of a code.
type Meaning struct {
	Status int
	Title  string
}

// Meanings is the one table from error codes to statuses.
var Meanings = map[Code]Meaning{
	CodeMalformed:        {http.StatusBadRequest, "The request could not be read"},
	CodeInvalid:          {http.StatusUnprocessableEntity, "The request is not valid"},
	CodeMappingInvalid:   {http.StatusUnprocessableEntity, "The mapping is not valid"},
	CodePKInvalid:        {http.StatusUnprocessableEntity, "The primary key does not fit the cache"},
	CodeKeyReused:        {http.StatusUnprocessableEntity, "The idempotency key was used for another request"},
	CodeKeyAcknowledged:  {http.StatusUnprocessableEntity, "The client has acknowledged the result of this request"},
	CodeNotFound:         {http.StatusNotFound, "There is no such resource"},
	CodeMethodNotAllowed: {http.StatusMethodNotAllowed, "The path does not support this method"},
	CodeMediaType:        {http.StatusUnsupportedMediaType, "The content type of the body is not supported"},
	CodeBodyTooLarge:     {http.StatusRequestEntityTooLarge, "The body is too large"},
	CodeURITooLong:       {http.StatusRequestURITooLong, "The URI is too long"},
	CodeHeadersTooLarge:  {http.StatusRequestHeaderFieldsTooLarge, "The headers are too large"},
	CodeTokenNeeded:      {http.StatusUnauthorized, "The request needs an access token"},
	CodeTokenInvalid:     {http.StatusUnauthorized, "The access token is not valid"},
	CodeForbidden:        {http.StatusForbidden, "The access token lacks a right"},
	CodeHostUnknown:      {http.StatusMisdirectedRequest, "The request names a host that is none of the cluster's"},
	CodeCrossOrigin:      {http.StatusForbidden, "The request comes from a web page of another site"},

	// The server draws session ids and never reuses one, so an unknown session existed once: it is gone, not missing.
	CodeSessionNotFound:        {http.StatusGone, "The session is gone"},
	CodeSessionExists:          {http.StatusConflict, "The session exists"},
	CodeLockHeld:               {http.StatusConflict, "The lock is held"},
	CodeLockWaitTimeout:        {http.StatusConflict, "The lock did not become free in time"},
	CodeNotHolder:              {http.StatusConflict, "The caller does not hold the lock"},
	CodeTicketNotFound:         {http.StatusNotFound, "There is no such ticket"},
	CodeTicketEnded:            {http.StatusGone, "The wait is over"},
	CodeWaitCancelled:          {http.StatusGone, "The wait was cancelled by its client or by an operator"},
	CodeReentrancyLimit:        {http.StatusConflict, "The owner has taken the lock too many times"},
	CodeNoSuccessor:            {http.StatusConflict, "No waiter can take the lock"},
	CodeVersionMismatch:        {http.StatusPreconditionFailed, "The resource has another version"},
	CodeServiceNotFound:        {http.StatusNotFound, "There is no such service"},
	CodeServiceInUse:           {http.StatusConflict, "The service has live instances"},
	CodeInstanceNotFound:       {http.StatusNotFound, "There is no such instance"},
	CodeInstanceState:          {http.StatusConflict, "The instance's state does not allow it"},
	CodeNameInUse:              {http.StatusConflict, "Another running process has the name"},
	CodeStaleIncarnation:       {http.StatusConflict, "The instance has ended, or has started again"},
	CodeFenced:                 {http.StatusGone, "The instance has ended: stop serving"},
	CodeBudgetExhausted:        {http.StatusConflict, "The disruption budget does not allow it"},
	CodeNotUndoable:            {http.StatusConflict, "The drain cannot be undone any more"},
	CodeDependencyCycle:        {http.StatusConflict, "The services would depend on each other in a circle"},
	CodeRolloutNotFound:        {http.StatusNotFound, "There is no such rollout"},
	CodeRolloutState:           {http.StatusConflict, "The rollout's state does not allow it"},
	CodeRolloutRunning:         {http.StatusConflict, "Another rollout works on the service"},
	CodeZeroNotAllowed:         {http.StatusConflict, "The rollout would stop every instance of a service"},
	CodeCleanupNotFound:        {http.StatusNotFound, "There is no such cleanup"},
	CodeCleanupEnded:           {http.StatusConflict, "The cleanup has ended"},
	CodePatternInUse:           {http.StatusConflict, "A live service declares an overlapping pattern"},
	CodeTrxNotFound:            {http.StatusNotFound, "There is no such transaction"},
	CodeMappingNotFound:        {http.StatusNotFound, "There is no such cache"},
	CodeMappingInUse:           {http.StatusConflict, "The cache is in use"},
	CodeCacheRefused:           {http.StatusConflict, "The cache cannot be added yet"},
	CodePreparedNotFound:       {http.StatusNotFound, "There are no such prepared events"},
	CodeReconciliationNotFound: {http.StatusNotFound, "There is no such reconciliation"},
	CodeReconciliationRunning:  {http.StatusConflict, "A reconciliation is running"},
	CodeReconciliationEnded:    {http.StatusConflict, "The reconciliation has ended"},
	CodeAwaitingApproval:       {http.StatusConflict, "The reconciliation awaits approval"},
	CodeNoApprovalNeeded:       {http.StatusConflict, "The reconciliation does not await approval"},
	CodeScheduleNotFound:       {http.StatusNotFound, "There is no such schedule"},
	CodeIndexAhead:             {http.StatusConflict, "The index is ahead of the state"},
	CodeNodeNotFound:           {http.StatusNotFound, "There is no such node"},
	CodeUnsafe:                 {http.StatusConflict, "The change would put the cluster at risk"},
	CodeOlderVersion:           {http.StatusConflict, "A node runs a version that does not know this operation"},
	CodeChangeRunning:          {http.StatusConflict, "Another change of the membership is under way"},
	CodeTransferFailed:         {http.StatusConflict, "The leadership transfer failed"},
	CodeTokenNotFound:          {http.StatusNotFound, "There is no such access token"},
	CodeTokenExists:            {http.StatusConflict, "There is an access token with this name"},
	CodeTokenRenewed:           {http.StatusConflict, "The access token has two secrets already"},
	CodeBackupDamaged:          {http.StatusUnprocessableEntity, "The backup is damaged"},
	CodeBackupNewer:            {http.StatusUnprocessableEntity, "The backup is of a newer version"},
	CodeTokensExhausted:        {http.StatusConflict, "The token counter is too high for a restore"},
	CodeRestoreRunning:         {http.StatusConflict, "Another restore is under way"},
	CodeBackupForeign:          {http.StatusConflict, "The backup is of another cluster"},
	CodeStateUnsaved:           {http.StatusConflict, "The present state could not be saved before the restore"},
	CodeServerUnknown:          {http.StatusUnprocessableEntity, "Not every node has the source or the target"},

	CodeKeysOutstanding: {http.StatusTooManyRequests, "Too many results are unacknowledged"},
	CodeSessionsFull:    {http.StatusTooManyRequests, "Too many sessions"},
	CodeLocksFull:       {http.StatusTooManyRequests, "Too many locks"},
	CodeTicketsFull:     {http.StatusTooManyRequests, "Too many waits"},
	CodeServicesFull:    {http.StatusTooManyRequests, "Too many services"},
	CodeInstancesFull:   {http.StatusTooManyRequests, "Too many instances"},
	CodeRolloutsFull:    {http.StatusTooManyRequests, "Too many rollouts"},
	CodeCleanupsFull:    {http.StatusTooManyRequests, "Too many cleanups"},
	CodeMappingsFull:    {http.StatusTooManyRequests, "Too many caches"},
	CodeOutboxFull:      {http.StatusTooManyRequests, "Too many pending events"},
	CodeStateFull:       {http.StatusTooManyRequests, "The cluster holds its maximum of data"},
	CodePausesFull:      {http.StatusTooManyRequests, "Too many pauses"},
	CodeStreamsFull:     {http.StatusTooManyRequests, "Too many streams"},
	CodeTokensFull:      {http.StatusTooManyRequests, "Too many access tokens"},
	CodeTokenShare:      {http.StatusTooManyRequests, "The access token has its share"},

	CodeNotApplied:        {http.StatusServiceUnavailable, "The request was not applied"},
	CodeOverloaded:        {http.StatusServiceUnavailable, "The leader is busy: come back later"},
	CodeNoLeader:          {http.StatusServiceUnavailable, "There is no leader"},
	CodeDraining:          {http.StatusServiceUnavailable, "This node is stopping"},
	CodeNotReady:          {http.StatusServiceUnavailable, "This node is not ready"},
	CodeTableChanged:      {http.StatusConflict, "The cache does not fit its table"},
	CodeSourceUnreachable: {http.StatusServiceUnavailable, "The source cannot be reached"},
	CodeTargetUnreachable: {http.StatusServiceUnavailable, "The target cannot be reached"},
	CodeOutcomeUnknown:    {http.StatusGatewayTimeout, "The request may or may not have been applied"},
	CodeInternal:          {http.StatusInternalServerError, "Internal error"},
}

// Problem is the body of every error answer (RFC 9457).
type Problem struct {
	Type         string   `json:"type" doc:"A name for the kind of problem" format:"uri-reference"`
	Title        string   `json:"title"`
	Status       int      `json:"status"`
	Detail       string   `json:"detail,omitempty" doc:"What happened, for people"`
	Code         Code     `json:"code" doc:"What happened, for programs"`
	Index        uint64   `json:"index,omitempty" doc:"Revision of the state at the refusal"`
	RetryAfterMs uint64   `json:"retry_after_ms,omitempty" doc:"Time after which to send the request again"`
	Holder       string   `json:"holder,omitempty" doc:"Session that holds the lock"`
	Token        uint64   `json:"token,omitempty" doc:"Token of that holder"`
	Blockers     []string `json:"blockers,omitempty" doc:"What prevents it"`
	Limit        uint64   `json:"limit,omitempty" doc:"The limit that was exceeded"`
	Faults       []Fault  `json:"faults,omitempty" doc:"Every fault of the request"`
	ID           string   `json:"id,omitempty" doc:"Id of the request, as in the node's log"`
	Lasting      bool     `json:"lasting,omitempty" doc:"Sending the request again does not help until somebody changes a setting"`
	Next         string   `json:"next,omitempty" doc:"What to do about it, for people"`
}

// Fault is one thing wrong with a request.
type Fault struct {
	Field  string `json:"field" doc:"Path in the body, or name of the query parameter or header"`
	Reason string `json:"reason"`
}

// Error implements error.
func (p *Problem) Error() string {
	if p.Detail == "" {
		return string(p.Code) + ": " + p.Title
	}
	return string(p.Code) + ": " + p.Detail
}
