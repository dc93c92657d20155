package api

import "strings"

// Why explains in one sentence why something does not proceed, with its causes.
type Why struct {
	Text     string `json:"text"`
	SinceMs  uint64 `json:"since_ms,omitempty" doc:"How long it has been so; absent if unknown"`
	EndsInMs uint64 `json:"ends_in_ms,omitempty" doc:"Longest time until it ends without any action; absent if unknown"`
	Next     string `json:"next,omitempty" doc:"What an operator can do"`
	Children []Why  `json:"children,omitempty"`
	Past     bool   `json:"past,omitempty" doc:"The text describes an event, and since_ms says how long ago it happened"`

	MarksCommands bool `json:"marks_commands,omitempty" doc:"Backticks in the text enclose commands. Otherwise they may belong to a name or a reason that a user has chosen"`
}

// Line returns the sentence, its first cause, and the first cause of that. It returns "" for nil.
func (w *Why) Line() string {
	if w == nil {
		return ""
	}
	line := w.Text
	for len(w.Children) > 0 {
		w = &w.Children[0]
		line = strings.TrimSuffix(line, ".") + ": " + w.Text
	}
	return line
}
