package main

import (
	"regexp"
	"strings"
	"testing"
)

func TestHelp_ShortExamplesAreValidCommands(t *testing.T) {
	t.Parallel()
	word := regexp.MustCompile(`'[^']*'|\S+`)
	root := (&cli{getenv: func(string) string { return "" }}).root()
	for path, examples := range exampleArguments {
		cmd, rest, err := root.Find(strings.Fields(path))
		if err != nil || len(rest) > 0 || !strings.Contains(cmd.Example, path) {
			t.Errorf("%s is no command with an example: %v", path, err)
			continue
		}

		for _, example := range examples {
			arguments, _, _ := strings.Cut(example, "#")
			if err = cmd.ParseFlags(word.FindAllString(arguments, -1)); err == nil {
				err = cmd.ValidateArgs(cmd.Flags().Args())
			}
			if err != nil {
				t.Errorf("%s %s: %v", path, example, err)
			}
		}
	}
}

func TestHelp_NamesWhatDoesTheJobOfAGuessedCommand(t *testing.T) {
	t.Parallel()
	for guess, want := range map[string]string{
		"node ls":            "quiesce status",
		"cache pause orders": "quiesce outbox pause",
		"rollout status 7":   "quiesce rollout show",
		"status --addr n1":   "--addrs takes",
		"--addr n1 status":   "--addrs takes",
	} {
		if out, code := (*server)(nil).quiesce(strings.Fields(guess)...); code != exitUsage || !strings.Contains(out, want) {
			t.Errorf("%s exits with %d and prints %q, want %d and %q", guess, code, out, exitUsage, want)
		}
	}
}
