package harness

import "strings"

// Approving returns the command of an operator who has taken the advised look at a reconciliation's differences, and approves. It returns
// any other advice as it is.
func Approving(next string) string {
	return strings.Replace(next, "reconciliation differences", "reconciliation approve", 1)
}
