package store

import (
	"os"
	"path/filepath"
	"testing"
)

func openOnce(t *testing.T, dir string) (id Identity, copied bool) {
	t.Helper()
	s, err := Open(testConfig(t, dir, BoltDB))
	if err != nil {
		t.Fatal(err)
	}
	id, copied = s.Identity(), s.Copied()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return id, copied
}

func member(t *testing.T, dir string) Identity {
	t.Helper()
	s, err := Open(testConfig(t, dir, BoltDB))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.SetClusterID("c-1"); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return s.Identity()
}

func copyTo(t *testing.T, from, to string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}

func TestCopied_FolderIsKnownByItsFiles(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	original, moved, restored := filepath.Join(root, "n1"), filepath.Join(root, "elsewhere"), filepath.Join(root, "backup")
	id := member(t, original)
	for range 2 {
		if again, copied := openOnce(t, original); copied || again.Incarnation != id.Incarnation {
			t.Fatal("the folder itself counts as a copy")
		}
	}
	copyTo(t, original, restored)
	if err := os.Rename(original, moved); err != nil { // the same files under another name
		t.Fatal(err)
	}
	if _, copied := openOnce(t, moved); copied {
		t.Error("a renamed folder counts as a copy")
	}
	// The copy is put back in the place of the original. The original's inodes are free by now, and the copy probably
	// gets them.
	if err := os.RemoveAll(moved); err != nil {
		t.Fatal(err)
	}
	copyTo(t, restored, original)
	for range 2 { // it remains a copy until it is accepted
		if again, copied := openOnce(t, original); !copied || again.Incarnation != id.Incarnation {
			t.Fatalf("copied %t, incarnation %s, was %s", copied, again.Incarnation, id.Incarnation)
		}
	}
	s, err := Open(testConfig(t, original, BoltDB))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Accept(); err != nil || s.Copied() {
		t.Errorf("accepted: %v, still a copy: %t", err, s.Copied())
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, copied := openOnce(t, original); copied {
		t.Error("an accepted folder counts as a copy")
	}
}

func TestCopied_MachinesFromOneImageAreSeveralNodes(t *testing.T) {
	t.Parallel()
	image := filepath.Join(t.TempDir(), "image")
	first, _ := openOnce(t, image) // it never belonged to a cluster
	clone := filepath.Join(t.TempDir(), "clone")
	copyTo(t, image, clone)
	if second, copied := openOnce(t, clone); copied || second.Incarnation == first.Incarnation {
		t.Errorf("copied %t, the same incarnation: %t", copied, second.Incarnation == first.Incarnation)
	}
}
