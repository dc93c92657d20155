package reach

import (
	"maps"
	"slices"
)

// A node that lacks an account of a source works until it leads. Each report lists the node's accounts, so the leader learns of a
// difference from the surveys of its own port.

// The optional accounts of a source, as the configuration names them.
const (
	BinlogAccount = "binlog"
	OutboxAccount = "outbox"
	WatchAccount  = "watch"
)

// LackingAccount is an account of a source that only some nodes have.
type LackingAccount struct {
	Source, Account string
	Nodes           []string // that have the source without the account
}

// LackingAccounts returns the accounts that only some nodes have.
func (s Survey) LackingAccounts() (all []LackingAccount) {
	sources := map[string]bool{}
	for _, report := range s {
		for source := range report.Accounts {
			sources[source] = true
		}
	}

	for _, source := range slices.Sorted(maps.Keys(sources)) {
		for _, account := range []string{BinlogAccount, OutboxAccount, WatchAccount} {
			lacking := LackingAccount{Source: source, Account: account}
			isConfigured := false
			for _, node := range slices.Sorted(maps.Keys(s)) {
				accounts, hasSource := s[node].Accounts[source]
				if slices.Contains(accounts, account) {
					isConfigured = true
				} else if hasSource {
					lacking.Nodes = append(lacking.Nodes, node)
				}
			}

			if isConfigured && len(lacking.Nodes) > 0 {
				all = append(all, lacking)
			}
		}
	}
	return all
}

// LackingAccounts returns the accounts that only some nodes had in the last survey. It returns none unless this node leads.
func (p *Prober) LackingAccounts() []LackingAccount {
	if lacking := p.lacking.Load(); lacking != nil {
		return *lacking
	}
	return nil
}

// LacksAccount reports whether this node leads without an account that other nodes have.
func (p *Prober) LacksAccount(source, account string) bool {
	return slices.ContainsFunc(p.LackingAccounts(), func(x LackingAccount) bool {
		return x.Source == source && x.Account == account && slices.Contains(x.Nodes, p.node)
	})
}
