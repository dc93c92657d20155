package api

// CountedSecondsMax is how many seconds of an instance's requests the leader keeps, and one keepalive may have.
const CountedSecondsMax = 120

// RequestsBySecond has the requests that an instance has answered in its last whole seconds. Reports may overlap, and the leader takes
// each second once.
type RequestsBySecond struct {
	Last uint64 `json:"last" maximum:"9007199254740991" doc:"Number of the second that has just ended, by any clock that is never set back, such as the seconds since the start of the process"`
	CountsBySecond
	OneConnection *CountsBySecond `json:"one_connection,omitempty" doc:"The part of these counts that one connection has caused while it got far more errors than the others, as a scanner does"`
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
