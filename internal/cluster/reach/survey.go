package reach

import (
	"maps"
	"slices"
	"time"
)

// Server names a source or a target.
type Server struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// String returns the kind and the name.
func (s Server) String() string { return s.Kind + " " + s.Name }

// The kinds of servers.
const (
	Source = "source"
	Target = "target"
)

// Question says what a node is to try.
type Question struct {
	Ports    map[string]string `json:"ports,omitempty"` // HTTP addresses by node
	Servers  []Server          `json:"servers,omitempty"`
	Identify []Server          `json:"identify,omitempty"` // servers whose identities it is to report
	Within   time.Duration     `json:"within"`
}

// Report is the answer of one node.
type Report struct {
	Ports      map[string]bool   `json:"ports,omitempty"`      // whether the HTTP port of each other node has answered
	Servers    []Server          `json:"servers,omitempty"`    // those that have answered
	Identities map[string]string `json:"identities,omitempty"` // by Server.String, of those that have answered
	Resting    bool              `json:"resting,omitempty"`    // it has handed over recently, or it is stopping
	Append     time.Duration     `json:"append,omitempty"`     // how long an append to its log takes; 0 if that is unknown
	ConfigFile string            `json:"config_file,omitempty"`

	Accounts map[string][]string `json:"accounts,omitempty"` // the optional accounts of each source in its configuration
}

// Survey has the reports of the nodes that have answered one question.
type Survey map[string]Report

// Port returns the nodes that reach a node's HTTP port, and those that have tried without success.
func (s Survey) Port(node string) (reached, missed []string) {
	for _, from := range slices.Sorted(maps.Keys(s)) {
		switch answered, tried := s[from].Ports[node]; {
		case answered:
			reached = append(reached, from)
		case tried:
			missed = append(missed, from)
		}
	}
	return reached, missed
}

// Server returns the nodes that reach a server, and those that do not.
func (s Survey) Server(server Server) (reached, missed []string) {
	for _, from := range slices.Sorted(maps.Keys(s)) {
		if slices.Contains(s[from].Servers, server) {
			reached = append(reached, from)
		} else {
			missed = append(missed, from)
		}
	}
	return reached, missed
}

// CutOff reports whether other nodes have tried a node's HTTP port, and none has reached it.
func (s Survey) CutOff(node string) bool {
	reached, missed := s.Port(node)
	return len(reached) == 0 && len(missed) > 0
}

// Better returns the node that should take over from the leader, or "" if there is none.
//
// Clients come first, because nothing works without them. So a leader that is cut off gives way to any node whose port
// answers. Otherwise a node is better only if it reaches all servers that the leader reaches, and more: a move must not
// stop one cache for the sake of another. Of several better nodes, the one with the most servers wins.
func (s Survey) Better(leader string) (best string) {
	own, answered := s[leader]
	if !answered {
		return ""
	}
	cutOff := s.CutOff(leader)
	for _, node := range slices.Sorted(maps.Keys(s)) {
		report := s[node]
		reachedBy, _ := s.Port(node)
		if node == leader || report.Resting || len(reachedBy) == 0 {
			continue
		}
		if !cutOff && !exceeds(report.Servers, own.Servers) {
			continue
		}
		if best == "" || len(report.Servers) > len(s[best].Servers) {
			best = node
		}
	}
	return best
}

// exceeds reports whether a has all servers of b, and more.
func exceeds(a, b []Server) bool {
	return len(a) > len(b) && covers(a, b)
}

// covers reports whether a has all servers of b.
func covers(a, b []Server) bool {
	return !slices.ContainsFunc(b, func(server Server) bool { return !slices.Contains(a, server) })
}
