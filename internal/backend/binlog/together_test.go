package binlog

import (
	"testing"

	"github.com/go-mysql-org/go-mysql/replication"
)

func TestEarlyShape_ServesOnlyAStatementThatWasVisibleBeforeItsDescription(t *testing.T) {
	t.Parallel()
	const server = "00000000-0000-0000-0000-000000000000"
	name := tableName{"shop", "items_1"}
	at := func(bytes uint64) Offset { return Offset{File: "binlog.000001", Bytes: bytes} }
	executed, err := parsePosition(kindGTID + " " + server + ":1-7")
	if err != nil {
		t.Fatal(err)
	}

	for story, c := range map[string]struct {
		kind   string
		begin  uint64
		number int64
		want   bool
	}{
		"logged before":                        {kindFile, 900, 0, true},
		"logged during the description":        {kindFile, 1_100, 0, false},
		"logged before, on MariaDB":            {kindMariaDB, 900, 0, true},
		"logged and executed before":           {kindGTID, 900, 7, true},
		"logged before, but not executed then": {kindGTID, 900, 8, false},
	} {
		s := &Stream{from: position{kind: c.kind}}
		s.current = transaction{begin: at(c.begin), gtid: &gtid{mysql: &replication.GTIDEvent{SID: make([]byte, 16), GNO: c.number}}}
		s.early = earlyShapes{visible: Head{Offset: at(1_000), position: executed},
			shapes: map[tableName]*shape{name: {columns: map[string]column{"id": {}}, describedBy: at(1_200)}}}
		if got := s.hasEarlyShape(name); got != c.want {
			t.Errorf("%s: got %v, want %v", story, got, c.want)
		}
	}
}
