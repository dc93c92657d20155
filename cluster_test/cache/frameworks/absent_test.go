package frameworks

import (
	"os/exec"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// These programs grant every lease, and print the result of a read with the length of its last command.
const (
	absentInPython = `from cache import Cache
sent = []
def send(*command):
    sent.append(command)
    return ["lease", "1"] if command[0] == "EVAL" else None
print(Cache(send, "", "").get("key", 1, lambda: None), len(sent[-1]))`

	absentInNode = `import { Cache } from "./cache.mjs";
const sent = [];
async function send(command) {
  sent.push(command);
  return command[0] === "EVAL" ? ["lease", "1"] : null;
}
console.log(await new Cache(send, "", "").get("key", 1, async () => undefined), sent.at(-1).length);`
)

// A call of fill.lua with six words only ends the lease. A Redis client would refuse to send a missing value.
func TestExamples_EndTheLeaseIfTheLoaderReturnsNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for want, words := range map[string][]string{
		"None 6\n":      {"python3", "-B", "-c", absentInPython},
		"undefined 6\n": {"node", "--input-type=module", "-e", absentInNode},
	} {
		t.Run(words[0], func(t *testing.T) {
			command := exec.CommandContext(t.Context(), words[0], words[1:]...)
			if command.Err != nil {
				t.Skip(command.Err)
			}
			command.Dir = "../../../examples/languages"
			if got, err := command.CombinedOutput(); err != nil || string(got) != want {
				t.Errorf("got %q, want %q: %v", got, want, err)
			}
		})
	}
}
