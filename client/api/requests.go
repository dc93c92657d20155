package api

// CountedSecondsMax is how many seconds of an instance's requests the leader keeps, and one keepalive may have.
const CountedSecondsMax = 120

// Limits of the counts by route.
const (
	RoutesMax       = 128
	RouteBytesMax   = 96
	RouteSecondsMax = 60 // in one keepalive
)

// RequestsBySecond has the requests that an instance has answered in its last whole seconds. Reports may overlap, and the leader takes
// each second once.
type RequestsBySecond struct {
	Last uint64 `json:"last" maximum:"9007199254740991" doc:"Number of the second that has just ended, by any clock that is never set back, such as the seconds since the start of the process"`
	CountsBySecond
	OneConnection *CountsBySecond `json:"one_connection,omitempty" doc:"The part of these counts that one connection has caused while it got far more errors than the others, as a scanner does"`

	Hung   []uint32      `json:"hung,omitempty" maxItems:"120" doc:"Further requests of each second, which got no answer because their handler hangs. Send them only if the last response had report_hung"`
	Routes []RouteCounts `json:"routes,omitzero" maxItems:"128" doc:"Send them only if the last response had report_routes: the first time for the last minute, and as an empty list if there are none"`
}

// RouteCounts has the requests of one route up to the last second, without those that got a status from 400 to 499. Here a request is
// also an error if it has passed its deadline, or if its caller has left after a second or more.
type RouteCounts struct {
	Name string `json:"name" maxLength:"96" doc:"What the router knows, such as GET /orders/{id}, or else the method; never a path"`
	CountsBySecond
	OneConnection *CountsBySecond `json:"one_connection,omitempty" doc:"As for all requests"`

	Background bool   `json:"background,omitempty" doc:"It counts work that no caller has asked for, such as a job"`
	SlowestMs  uint64 `json:"slowest_ms,omitempty" maximum:"9007199254740991" doc:"The longest time that a recent request has taken, or that a running one has taken so far"`
	Waiting    uint32 `json:"waiting,omitempty" doc:"Running requests that have begun since the route's last good answer"`
	WaitingMs  uint64 `json:"waiting_ms,omitempty" maximum:"9007199254740991" doc:"The age of the oldest of them"`
}

// CountsBySecond has two lists with a number for each second, the oldest first.
type CountsBySecond struct {
	Requests []uint32 `json:"requests" maxItems:"120" doc:"Answered requests in each second up to the last, the oldest first. Leave out probes, refusals during a drain or an overload, and requests whose caller has gone"`
	Errors   []uint32 `json:"errors" maxItems:"120" doc:"How many of them got a server error, such as a status from 500 up"`
}

// RequestCount has the requests that were answered in some time.
type RequestCount struct {
	Requests uint64 `json:"requests" doc:"Answered requests, with the failed ones"`
	Errors   uint64 `json:"errors" doc:"Requests that got a server error"`
}

// StepErrors has the requests of a service during its step of a rollout.
type StepErrors struct {
	New    RequestCount `json:"new" doc:"Of the new instances"`
	Former RequestCount `json:"former" doc:"Of the outdated instances, or the last minutes of the only one"`
}
