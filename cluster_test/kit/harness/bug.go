package harness

import "regexp"

// bugLine matches the beginning of a panic that has ended a Go program, and the lines that a node logs for a recovered panic
// and for each answer with the code internal.
var bugLine = regexp.MustCompile(`(?m)^(panic: |fatal error: ).*(\n.*){0,3}\ngoroutine \d+ |^.*(code=internal\b|"code":"internal")`)

const bugBytesMax = 4_000

// bugIn returns the first sign of a bug in a program's output with the text after it, or "".
func bugIn(output string) string {
	found := bugLine.FindStringIndex(output)
	if found == nil {
		return ""
	}
	return output[found[0]:min(len(output), found[0]+bugBytesMax)]
}

func (p *Process) reportBug(t T) {
	if bug := bugIn(p.Output()); bug != "" {
		t.Errorf("%s has a bug:\n%s", p.command.Args, bug)
	}
}
