package api

// Request headers.
const (
	// HeaderIdempotencyKey makes it safe to repeat a mutating request: the same key returns the same result. A key is
	// client-id/seq, with a decimal number that the client counts up, or any other text.
	HeaderIdempotencyKey = "Idempotency-Key"
	// HeaderIdempotencyAcked accompanies a client-id/seq key. It is the lowest number whose answer the client has not
	// received. Results with lower numbers are deleted.
	HeaderIdempotencyAcked = "Idempotency-Acked"
	HeaderIfMatch          = "If-Match"
	HeaderIfNoneMatch      = "If-None-Match"
	// HeaderRequestID identifies a request in answers and logs. A node adds it if it is missing, and keeps it when it
	// forwards the request.
	HeaderRequestID = "X-Request-Id"
	// HeaderForwarded marks a forwarded request with the name of the node that forwarded it. It is not forwarded again.
	HeaderForwarded = "Quiesce-Forwarded"
)

// Response headers.
const (
	HeaderIndex        = "Quiesce-Index"  // revision of the state that was read, or that the command produced
	HeaderLeader       = "Quiesce-Leader" // base URL of the leader, when one is known
	HeaderFeatureLevel = "Quiesce-Feature-Level"
	HeaderRetryAfter   = "Retry-After"
	HeaderETag         = "ETag" // version of a service or mapping, for If-Match
	// HeaderHeartbeat accompanies a stream of server-sent events. It is the longest time between two lines, in
	// milliseconds. A stream that is silent for much longer is dead.
	HeaderHeartbeat = "Quiesce-Heartbeat-Ms"
)

// FeatureLevel is a number that rises with the abilities of the server.
const FeatureLevel = 1

// Media types.
const (
	ContentJSON    = "application/json"
	ContentProblem = "application/problem+json"
	ContentPatch   = "application/merge-patch+json" // ContentJSON is accepted for a PATCH, too
)

// Values of the consistency query parameter.
const (
	Linearizable = "linearizable"
	Stale        = "stale"
)
