package harness

import (
	"errors"
	"path/filepath"
	"testing"
)

func TestFirst_ProgramIsBuiltOnceUnlessThatFailed(t *testing.T) {
	t.Parallel()
	path, built := filepath.Join(t.TempDir(), "program"), 0
	for _, fault := range []error{errors.New("no compiler"), nil, nil} {
		if err := first(path, func(string) error { built++; return fault }); !errors.Is(err, fault) {
			t.Errorf("%v, want %v", err, fault)
		}
	}
	if built != 2 {
		t.Errorf("built %d times, want 2", built)
	}
}
