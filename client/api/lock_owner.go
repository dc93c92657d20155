package api

import (
	"regexp"
	"strconv"
)

// An agent takes the locks of many processes in one session. It names the process in the owner of each request, so that
// people and explanations can tell the processes apart.

var agentOwner = regexp.MustCompile(`^(?:(pid \d+), )?request \d+$`)

// AgentOwner returns the owner of an agent's request. The process is like "pid 4711", or empty if the agent cannot see it.
func AgentOwner(process string, request uint64) string {
	owner := "request " + strconv.FormatUint(request, 10)
	if process == "" {
		return owner
	}
	return process + ", " + owner
}

// AgentProcess returns the process that an owner names, and reports whether the owner has the form of AgentOwner.
func AgentProcess(owner string) (process string, ok bool) {
	found := agentOwner.FindStringSubmatch(owner)
	if found == nil {
		return "", false
	}
	return found[1], true
}
