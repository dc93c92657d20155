package api

// KeySearch asks whether other programs have keys of some forms in a target. One scan of Redis serves all patterns.
type KeySearch struct {
	Patterns []string `json:"patterns" minItems:"1" maxItems:"1000" doc:"A star stands for any text, and a backslash makes the next byte plain"`
	Cursor   string   `json:"cursor,omitempty" maxLength:"64" doc:"Of the last response; absent in the first request"`
}

// KeySearchPatternsMax is the largest number of patterns in a KeySearch.
const KeySearchPatternsMax = 1_000

// KeysFound is the result of one step of a KeySearch.
type KeysFound struct {
	Keys   map[string]string `json:"keys" doc:"By pattern, the form of a key that this step has found, and that belongs to no cache"`
	Cursor string            `json:"cursor,omitempty" doc:"Repeat the request with it, for the patterns without a key; absent at the end"`
}
