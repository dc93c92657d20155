package node

import (
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/claim"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// listWarningLasts bridges the time between two daily reconciliations.
const listWarningLasts = 28 * time.Hour

// sharing has the watchers that know who else uses the servers of a cache.
type sharing struct {
	claims  *claim.Keeper
	prober  *reach.Prober
	targets map[string]rediscache.Target

	configFile string
	compiled   *mapping.Cache // with which deliveries and reconciliations render values
}

func (w *wiring) sharing() sharing {
	return sharing{w.claims, w.prober, w.servers.targets, w.servers.cfg.File, w.compiled}
}

// observe adds their reports to the facts of a cache.
func (s sharing) observe(f *health.Facts) {
	m := f.Mapping
	f.ConfigFile = s.configFile
	f.Claim, f.Denied.Claims = s.claims.Rival(m)

	if target := s.targets[m.Target]; target != nil {
		f.Denied.ScriptExists, f.Denied.NoTouch = target.Denied()
		f.MayEvict = target.MayEvict()
	}

	if len(f.Spec.Lists()) > 0 {
		if rule, err := s.compiled.Compile(m.Name, m.Revision, m.Spec, m.Columns); err == nil {
			f.Warning = rule.ListWarning(time.Now().Add(-listWarningLasts))
		}
	}

	account := reach.OutboxAccount
	if f.Way.Name == api.WayBinlog {
		account = reach.BinlogAccount
	}
	if f.Spec.Way != mapping.WayDirect && s.prober.LacksAccount(m.Source, account) {
		f.LacksAccount = "the leader's configuration lacks sources." + m.Source + "." + account + ".dsn, which other nodes have"
	}

	for _, server := range reach.ServersOf(m) {
		if nodes := s.prober.OtherServer(server); len(nodes) > 0 {
			f.OtherServers = explain.OtherServer(nodes, server.String())
		}
	}
}
