package api

// Incident is a lasting failure of a MySQL or Redis server, as the leader sees it.
type Incident struct {
	Kind     string `json:"kind" enum:"source,target"`
	Server   string `json:"server" doc:"Name of the source or target"`
	Activity string `json:"activity" doc:"What Quiesce was doing, such as reading the binary log"`
	Cause    string `json:"cause" doc:"What is wrong and how to fix it, as a sentence whose wording may change"`
	Next     string `json:"next,omitempty" doc:"The command that helps"`
	SinceMs  uint64 `json:"since_ms" doc:"Time since the present leader first saw the failure"`

	Address string `json:"address,omitempty" doc:"Only for callers who may read the source or target"`
	Error   string `json:"error,omitempty" doc:"The error of the server or the network, without keys and values. Only for the same callers"`
}

// OutdatedToken describes the recent requests that had an outdated secret of one access token.
type OutdatedToken struct {
	Name     string `json:"name,omitempty" doc:"Only for administrators; absent if the token was revoked or never existed"`
	Refused  bool   `json:"refused" doc:"If false, the secret works until the renewal of the token is finished"`
	Unknown  bool   `json:"unknown,omitempty" doc:"The cluster has no such token, so anybody who reaches a node may have sent it"`
	Requests uint64 `json:"requests"`
	AgeMs    uint64 `json:"age_ms" doc:"Time since the last of these requests"`
}
