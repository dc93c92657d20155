package mysql

import (
	"context"
	"strconv"
	"strings"
)

// Position is the server's position in its history of commits, if it records one.
type Position struct {
	Server  string // server_uuid; on MariaDB server_id
	Flavour string
	Logged  bool   // it gives its commits GTIDs; otherwise the losses of a failover are unknown
	GTIDs   string // gtid_executed; on MariaDB gtid_binlog_state
	Life    string // changes when the server restarts or is another one with the same id
}

// Position returns the server's position in its history. It returns [ErrNotPrimary] if the server is read-only.
func (s *Source) Position(ctx context.Context) (Position, error) {
	var p Position
	known, isReadOnly, err := s.observe(ctx, (*profile).history, &p.Logged, &p.GTIDs)
	if err != nil {
		return Position{}, err
	}
	if isReadOnly {
		return Position{}, s.wrap(ctx, ErrNotPrimary)
	}
	p.Server, p.Flavour = known.id.UUID, known.id.Flavour
	if p.Flavour == flavourMariaDB {
		p.Server = strconv.FormatUint(known.id.ServerID, 10)
	}
	p.Life, err = s.life(ctx, known)
	return p, s.wrap(ctx, err)
}

// history returns the columns that say whether the server gives out GTIDs, and which it has given out.
func (p *profile) history() string {
	if p.id.Flavour == flavourMariaDB {
		return ", @@global.log_bin, @@global.gtid_binlog_state"
	}
	return ", @@global.gtid_mode = 'ON', @@global.gtid_executed"
}

// Holds reports whether the server of p has every commit up to an earlier position. known is false if one of the two
// servers records no history.
func (s *Source) Holds(ctx context.Context, p, earlier Position) (holds, known bool, err error) {
	switch {
	case !p.Logged || !earlier.Logged || p.Flavour != earlier.Flavour:
		return false, false, nil
	case p.GTIDs == earlier.GTIDs:
		return true, true, nil
	case p.Flavour == flavourMariaDB:
		return holdsMariaDB(p.GTIDs, earlier.GTIDs), true, nil
	}
	bounded, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	err = s.pool.QueryRowContext(bounded, "SELECT GTID_SUBSET(?, ?)", earlier.GTIDs, p.GTIDs).Scan(&holds)
	return holds, err == nil, s.wrap(ctx, err)
}

// holdsMariaDB compares two states. Each has the last sequence number in the binary log for each domain and server.
func holdsMariaDB(state, earlier string) bool {
	has := map[string]uint64{}
	for stream, last := range streams(state) {
		has[stream] = last
	}
	for stream, last := range streams(earlier) {
		if has[stream] < last {
			return false
		}
	}
	return true
}

// streams parses 0-1-270,1-2-8 into the last number for each domain and server.
func streams(state string) map[string]uint64 {
	out := map[string]uint64{}
	for gtid := range strings.SplitSeq(state, ",") {
		gtid = strings.TrimSpace(gtid)
		if cut := strings.LastIndexByte(gtid, '-'); cut > 0 {
			last, err := strconv.ParseUint(gtid[cut+1:], 10, 64)
			if err == nil {
				out[gtid[:cut]] = max(out[gtid[:cut]], last)
			}
		}
	}
	return out
}
