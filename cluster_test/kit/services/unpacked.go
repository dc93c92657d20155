package services

import "github.com/quiescehq/quiesce/cluster_test/kit/harness"

// Unpacked returns a folder with the files of a Debian package and of all that it needs.
func Unpacked(t harness.T, name string) string {
	t.Helper()
	root, err := runScript(t, "unpack", name)
	if err != nil {
		t.Fatal(err)
	}
	return root
}
