package main

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// changes reports whether a request that succeeds has changed something. Checks and tests only ask.
func changes(method, path string) bool {
	asks := method == http.MethodPost && slices.Contains([]string{"check", "test", "wait", "plan", "search"}, path[strings.LastIndex(path, "/")+1:])
	return method != http.MethodGet && !asks
}

// afterChange corrects an error that would say that nothing was changed, if an earlier request of the run was applied.
func (c *cli) afterChange(err error) error {
	if !c.changed.Load() || exitCodeOf(err) != exitUnavailable || err.Error() == "" {
		return err
	}
	return advise(&exitError{exitUnknown, fmt.Errorf("the change was applied, and then the cluster did not answer: %w", err)},
		"look at what became of it before you run the command again")
}

// shownAfterChange takes the error of a read that only shows the result of a change. The command has succeeded even if
// the cluster no longer answers.
func (c *cli) shownAfterChange(err error) error {
	if err == nil || exitCodeOf(err) != exitUnavailable {
		return err
	}
	_ = c.exit(&exitError{exitUnknown, fmt.Errorf("the change was applied, but its result cannot be shown: %w", err)}) // only reports it
	return nil
}
