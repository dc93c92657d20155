package binlog

import (
	"strings"
	"testing"
)

func TestPosition_IsContinuedOnlyByALogThatHasAllOfIt(t *testing.T) {
	t.Parallel()
	const a, b = "3e11fa47-71ca-11e1-9e33-c80aa9429562", "4e11fa47-71ca-11e1-9e33-c80aa9429562"
	for _, c := range []struct{ earlier, head, lacks string }{
		{"gtid ", "gtid " + a + ":1-5", ""},
		{"gtid " + a + ":1-5", "gtid " + a + ":1-5," + b + ":1", ""},
		{"gtid " + a + ":1-5", "gtid " + a + ":1-4," + b + ":1-9", "lacks commits"},
		{"gtid " + a + ":1-5:job:1", "gtid " + a + ":1-9", "lacks commits"},
		{"gtid " + a + `:1-5 at a "log at 1" 500 7 0`, "gtid " + a + ":1-5", ""},
		{`mariadb  at 1 "log.000002" 500 7 9`, "mariadb 0-1-5", ""},
		{"mariadb ", "mariadb 0-1-5", ""},
		{"mariadb 0-1-5", "mariadb 0-2-6,1-1-1", ""},
		{"mariadb 0-1-5,1-1-1", "mariadb 0-1-9", "lacks commits"},
		{`file a "my log.999999" 500 7`, `file a "my log.1000000" 4 0`, ""},
		{`file a "log.000002" 500 7`, `file a "log.000002" 499 0`, "reset"},
		{`file a "log.000002" 500 7`, `file b "log.000003" 4 0`, "another server"},
		{`file a "log.000002" 4294967296 7`, `file a "log.000003" 4 0`, "4 GB"},
		{`file a "log.000002" 500 7`, "gtid " + a + ":1", "gtid_mode"},
	} {
		var both [2]position
		for i, text := range []string{c.earlier, c.head} {
			var err error
			if both[i], err = parsePosition(text); err != nil || both[i].String() != text {
				t.Fatalf("%s is read as %v: %v", text, both[i], err)
			}
		}
		if why := both[1].lacks(both[0]); !strings.Contains(why, c.lacks) || (why == "") != (c.lacks == "") {
			t.Errorf("%s after %s: %q, want %q", c.head, c.earlier, why, c.lacks)
		}
	}
}

func TestOffset_GoesOnBeyondFourGigabytes(t *testing.T) {
	t.Parallel()
	s := Stream{offset: Offset{Bytes: 1<<32 - 100}}
	for _, step := range []struct {
		end  uint32
		want uint64
	}{{0, 1<<32 - 100}, {50, 1<<32 + 50}, {20, 1<<32 + 50}, {90, 1<<32 + 90}} {
		if s.advance(step.end); s.offset.Bytes != step.want {
			t.Errorf("after an event that ends at %d, the offset is %d, want %d", step.end, s.offset.Bytes, step.want)
		}
	}
}
