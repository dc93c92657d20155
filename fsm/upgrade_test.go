package fsm

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// testdata/upgrade contains a log, a snapshot from its middle and the digest at its end, written by the first build
// with the current logVersion. To record those of another build, run this file's TestUpgrade_Record there:
//
//	QUIESCE_RECORD=FOLDER go test -run TestUpgrade_Record ./fsm
const (
	recordVariable = "QUIESCE_RECORD"
	recordedMax    = 1 << 24
	recordEntries  = 1_500
)

func TestUpgrade_Record(t *testing.T) {
	folder := os.Getenv(recordVariable)
	if folder == "" {
		t.Skip("it writes testdata for later builds")
	}
	st := &story{r: rand.New(rand.NewPCG(1, 2)), s: New()}
	var log, snapshot bytes.Buffer
	for i := range recordEntries {
		term, e := st.entry()
		b := EncodeEntry(e)
		log.Write(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, term), uint32(len(b))))
		log.Write(b)
		if e, err := DecodeEntry(b); err != nil {
			t.Fatal(err)
		} else {
			st.s.Apply(term, e)
		}
		if i == recordEntries/2 {
			if err := st.s.WriteSnapshot(&snapshot); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, content := range map[string][]byte{"log": log.Bytes(), "snapshot": snapshot.Bytes(), "digest": []byte(st.s.Digest().String() + "\n")} {
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		_, err := w.Write(content)
		if err := errors.Join(err, w.Close(), os.WriteFile(filepath.Join(folder, name+".gz"), b.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func recorded(t *testing.T, name string) []byte {
	t.Helper()
	file, err := os.Open(filepath.Join("testdata", "upgrade", name+".gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	r, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(io.LimitReader(r, recordedMax))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// An upgraded node starts with the data of the older build, and must reach the same state as the nodes that are not
// upgraded yet.
func TestUpgrade_LogAndSnapshotOfAnOlderBuildLeadToItsState(t *testing.T) {
	t.Parallel()
	want := strings.TrimSpace(string(recorded(t, "digest")))
	half, err := ReadSnapshot(bytes.NewReader(recorded(t, "snapshot")))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		state *State
		from  int
	}{"the whole log": {New(), 0}, "the snapshot and the rest of the log": {half, recordEntries/2 + 1}} {
		log := recorded(t, "log")
		for i := 0; len(log) > 0; i++ {
			term, size := binary.BigEndian.Uint64(log), binary.BigEndian.Uint32(log[8:])
			if i >= c.from {
				e, err := DecodeEntry(log[12 : 12+size])
				if err != nil {
					t.Fatalf("%s: entry %d: %v", name, i, err)
				}
				c.state.Apply(term, e)
			}
			log = log[12+size:]
		}
		if got := c.state.Digest().String(); got != want {
			t.Errorf("%s leads to %s, and the older build had %s", name, got, want)
		}
	}
}
