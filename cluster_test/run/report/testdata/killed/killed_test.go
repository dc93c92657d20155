package killed

import (
	"os"
	"testing"
)

func TestEndsItsBinary(t *testing.T) {
	t.Log("last words")
	os.Exit(3)
}
