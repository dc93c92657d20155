//go:build !linux

package harness

import "errors"

// ErrNoNamespace means that this machine does not allow PID namespaces.
var ErrNoNamespace = errors.New("PID namespaces need Linux")

// ExecFirst returns ErrNoNamespace.
func ExecFirst(T, string, string, []string, ...string) (*Process, error) { return nil, ErrNoNamespace }

// ExecInTerminal ends the test.
func ExecInTerminal(t T, _, _ string, _ []string, _ ...string) (*Process, func()) {
	t.Helper()
	t.Fatal("terminals for tests need Linux")
	return nil, nil
}
