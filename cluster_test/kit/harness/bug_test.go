package harness

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestExec_ABugInTheProgramFailsTheTest(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for output, isBug := range map[string]bool{
		"panic: runtime error\n[signal SIGSEGV]\n\ngoroutine 7 [running]:\nmain.main()": true,
		"fatal error: concurrent map writes\n\ngoroutine 1 [running]:":                  true,
		`level=ERROR msg="internal error" code=internal id=7`:                           true,
		`{"level":"ERROR","msg":"internal error","code":"internal","id":"7"}`:           true,
		"flush task \"cache\" panicked: on purpose\ngoroutine 9 [running]:":             false,
	} {
		err := Run(t.Context(), "bug", io.Discard, func(t T) {
			Exec(t, "echo", filepath.Join(t.TempDir(), "log"), nil, output).Wait(t, ReadyWithin)
		})
		if reported := err != nil && strings.Contains(err.Error(), "has a bug"); reported != isBug {
			t.Errorf("%q: got %v; want a bug to be reported: %t", output, err, isBug)
		}
	}
}

func TestResult_ChecksTheCodeAndEachPart(t *testing.T) {
	t.Parallel()
	r := Result{Output: "rows      9 of 9\nare in the cache\n", Code: 65}
	if err := r.Check(65, "rows 9 of 9 are in", "!stale"); err != nil {
		t.Error(err)
	}
	if r.Check(0) == nil || r.Check(65, "stale") == nil || r.Check(65, "!9 of 9") == nil {
		t.Error("a wrong code, a missing part or an unwanted one has passed")
	}
}
