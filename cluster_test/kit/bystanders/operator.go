package bystanders

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// KeepPattern protects all planted keys, if a cache has it under keep.
const KeepPattern = "*" + Mark + "*"

// Question is a repair that asks whether it may delete keys without a row.
type Question struct {
	Cache string
	ID    string // of the reconciliation

	// Run runs a line in the operator's shell.
	Run func(line string) (output string, code int)
}

// IDIn returns the id of the reconciliation in the command that the status of a cache prints for a question.
func IDIn(command string) string { return command[strings.LastIndex(command, " ")+1:] }

// Keys returns the keys that the question is about.
func (q Question) Keys() (keys []string, err error) {
	output, err := q.run("quiesce reconciliation differences " + q.ID + " --all -o json 2>/dev/null")
	if err != nil {
		return nil, err
	}

	var listed []struct{ Key string }
	if err := json.Unmarshal([]byte(output), &listed); err != nil {
		return nil, fmt.Errorf("cannot read the keys of reconciliation %s: %w", q.ID, err)
	}
	for _, entry := range listed {
		keys = append(keys, entry.Key)
	}
	return keys, nil
}

// Answer takes one step of a careful operator, and returns its command. If the question lists a planted key, the operator protects
// those with keep, and the next repair asks about the other keys. Otherwise the operator approves.
//
// An error can mean that the question has ended, or that a newer repair has replaced it. So the caller reads the status again.
func (q Question) Answer() (command string, err error) {
	keys, err := q.Keys()
	if err != nil {
		return "", err
	}

	command = "quiesce reconciliation approve " + q.ID
	if slices.ContainsFunc(keys, Is) {
		command = "quiesce cache add " + q.Cache + " --keep '" + KeepPattern + "'"
	}
	_, err = q.run(command)
	return command, err
}

func (q Question) run(line string) (output string, err error) {
	output, code := q.Run(line)
	if code != 0 {
		return "", fmt.Errorf("%s ends with %d: %s", line, code, output)
	}
	return output, nil
}
