package explain

import (
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// CleanupCommand returns the command that counts the keys which a cache has written by a former specification.
func CleanupCommand(name string, former mapping.Spec) string {
	command := "quiesce cleanup new --target " + former.Target
	for _, pattern := range former.KeyPatterns() {
		command += " --pattern " + text.Shell(pattern)
	}
	command += " --mapping " + name
	for _, template := range former.Templates() {
		command += " --template " + text.Shell(template)
	}
	return command
}
