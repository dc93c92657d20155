package fsm

import (
	"slices"
)

const issuerBytesMax = 320

// ConnectionOrigin says where and when the ids of a [Connections] come from. A server issues its ids again after a restart, so an
// id alone identifies no connection.
type ConnectionOrigin struct {
	Issuer string   `cbor:"1,keyasint,omitempty"` // the server and its start; empty if the instance did not report it
	Since  []uint64 `cbor:"2,keyasint,omitempty"` // without an issuer: for each id, the cluster time of its first report
}

func (c ReportConnections) validIssuers() bool {
	if len(c.Issuers) == 0 {
		return true
	}
	isTooLong := func(issuer string) bool { return len(issuer) > issuerBytesMax }
	return len(c.Issuers) == len(c.Connections) && !slices.ContainsFunc(c.Issuers, isTooLong)
}

// origins returns the origins of the report. An id that the instance has reported before keeps its time, because a pool
// reports a dead connection until it tries to use it.
func (c ReportConnections) origins(before Instance, now uint64) (out []ConnectionOrigin) {
	for i, issuer := range c.Issuers {
		origin := ConnectionOrigin{Issuer: issuer}
		if issuer == "" {
			for _, id := range c.Connections[i].IDs {
				origin.Since = append(origin.Since, before.firstReport(c.Connections[i].Source, id, now))
			}
		}
		out = append(out, origin)
	}
	return out
}

func (v Instance) firstReport(source string, id, now uint64) uint64 {
	for i, x := range v.Connections {
		if n, found := slices.BinarySearch(x.IDs, id); found && x.Source == source {
			_, since := v.OriginOf(i, n)
			return since
		}
	}
	return now
}

// OriginOf returns the issuer of Connections[i].IDs[n], or "", and the earliest known cluster time of its report.
func (v Instance) OriginOf(i, n int) (issuer string, since uint64) {
	switch {
	case i >= len(v.Origins):
		return "", v.Connections[i].At
	case v.Origins[i].Issuer == "":
		return "", v.Origins[i].Since[n]
	}
	return v.Origins[i].Issuer, v.Connections[i].At
}
