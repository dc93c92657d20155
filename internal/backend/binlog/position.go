package binlog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
)

// Offset is a place in the log of one server.
type Offset struct {
	File  string
	Bytes uint64
}

// Before reports whether o comes earlier in the log.
func (o Offset) Before(other Offset) bool {
	// The number in a file's name gets another digit after 999999.
	return cmp.Or(cmp.Compare(len(o.File), len(other.File)), cmp.Compare(o.File, other.File), cmp.Compare(o.Bytes, other.Bytes)) < 0
}

// The kinds of positions. Their names begin the text in the replicated state: never change them.
const (
	kindGTID    = "gtid"    // MySQL with gtid_mode=ON
	kindFile    = "file"    // MySQL without
	kindMariaDB = "mariadb" // which always has GTIDs
)

// position identifies the transactions that have been read. Only the fields of its kind are set.
type position struct {
	kind string

	gtids   *gomysql.MysqlGTIDSet
	domains map[uint32]gomysql.MariadbGTID // the last transaction of each
	anchor  anchor                         // with either of them; zero until a stream has begun

	server  string
	offset  Offset
	created uint32 // when the file was begun, which tells it from a later one of its name; 0 if unknown
}

func parsePosition(text string) (position, error) {
	kind, rest, _ := strings.Cut(text, " ")
	p := position{kind: kind}
	if gtids, place, anchored := strings.Cut(rest, anchorWord); anchored && kind != kindFile {
		var err error
		if p.anchor, err = parseAnchor(place); err != nil {
			return p, err
		}
		rest = gtids
	}

	switch kind {
	case kindGTID:
		set, err := gomysql.ParseMysqlGTIDSet(rest)
		if err != nil {
			return p, err
		}
		p.gtids = set.(*gomysql.MysqlGTIDSet)
		return p, nil
	case kindMariaDB:
		p.domains = map[uint32]gomysql.MariadbGTID{}
		for part := range strings.FieldsFuncSeq(rest, func(r rune) bool { return r == ',' }) {
			gtid, err := gomysql.ParseMariadbGTID(part)
			if err != nil {
				return p, err
			}
			p.domains[gtid.DomainID] = *gtid
		}
		return p, nil
	case kindFile:
		_, err := fmt.Sscanf(rest, "%s %q %d %d", &p.server, &p.offset.File, &p.offset.Bytes, &p.created)
		return p, err
	}
	return p, fmt.Errorf("unknown kind of position %q", kind)
}

func (p position) String() string {
	if p.kind == kindFile {
		return fmt.Sprintf("%s %s %s %d %d", p.kind, p.server, strconv.QuoteToASCII(p.offset.File), p.offset.Bytes, p.created)
	}
	if p.anchor != (anchor{}) {
		return p.kind + " " + p.set() + anchorWord + p.anchor.String()
	}
	return p.kind + " " + p.set()
}

// set returns the GTIDs as the server writes them.
func (p position) set() string {
	if p.kind == kindGTID {
		return p.gtids.String()
	}

	var parts []string
	for _, domain := range slices.Sorted(maps.Keys(p.domains)) {
		parts = append(parts, new(p.domains[domain]).String())
	}
	return strings.Join(parts, ",")
}

// lacks returns why a log that ends at p does not continue an earlier position, or "". The servers accept some such
// positions without a word.
func (p position) lacks(earlier position) string {
	const commits = "the server lacks commits that were read from the binary log"
	switch {
	case p.kind != earlier.kind:
		return "the server's kind or its gtid_mode has changed"
	case p.kind == kindGTID && !p.gtids.Contain(earlier.gtids):
		return commits
	case p.kind == kindFile && p.server != earlier.server:
		return "the source is another server now, and has no GTIDs"
	case p.kind == kindFile && p.offset.Before(earlier.offset):
		return wentBack
	case earlier.offset.Bytes >= 1<<32:
		return "a replica cannot continue beyond 4 GB of a file without GTIDs"
	}

	for domain, gtid := range earlier.domains {
		if p.domains[domain].SequenceNumber < gtid.SequenceNumber {
			return commits
		}
	}
	return ""
}

const wentBack = "the binary log was reset or cut"
