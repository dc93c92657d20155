package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestHelp_IsShortAndTheOtherCommandsKeepTheirHelpAndCompletion(t *testing.T) {
	pool.Parallel(t)
	s := newServer(t, nil)
	entry := regexp.MustCompile(`(?m)^  ([a-z]+) +[A-Z]`)
	first, _ := s.quiesce("--help")
	if n := len(entry.FindAllString(first, -1)); n != len(everyday) || n > 16 {
		t.Errorf("the first help has %d commands:\n%s", n, first)
	}
	all, _ := s.quiesce("help", "all")
	completed, _ := s.quiesce("__complete", "")
	commands := entry.FindAllStringSubmatch(all, -1)
	for _, command := range commands {
		name := command[1]
		if help, code := s.quiesce(name, "--help"); code != 0 || !strings.Contains(help, "Usage:\n  quiesce "+name+" ") {
			t.Errorf("quiesce %s --help: exit code %d\n%s", name, code, help)
		}
		if !strings.Contains("\n"+completed, "\n"+name+"\t") {
			t.Errorf("%s is not completed:\n%s", name, completed)
		}
	}
	if len(commands) < 30 {
		t.Errorf("help all has only %d commands:\n%s", len(commands), all)
	}
}
