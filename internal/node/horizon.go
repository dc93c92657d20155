package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/repeat"
	"github.com/quiescehq/quiesce/internal/node/config"
)

// watchAccount returns the account that reads the transactions of one of a source's replicas, or of its primary if host is "".
func watchAccount(name string, c config.SourceConfig, host string) (mysql.Config, error) {
	account, err := c.MySQL(name, func(c config.SourceConfig) string { return cmp.Or(c.Watch.DSN, c.DSN) })
	account.Host = host
	return account, err
}

// openReaderAt returns a reader with a connection of its own.
func openReaderAt(name string, c config.SourceConfig, host string) (*mysql.TransactionReader, error) {
	account, err := watchAccount(name, c, host)
	if err != nil {
		return nil, err
	}
	return mysql.OpenTransactions(account)
}

// sharedReader returns the reader that all sources with the same server and account use for one purpose.
func (p *servers) sharedReader(name, host, purpose string) (*mysql.SharedReader, error) {
	account, err := watchAccount(name, p.joined[name], host)
	if err != nil {
		return nil, err
	}

	key := purpose + " " + account.Pool + " " + account.Account()
	if p.sharedReaders[key] == nil {
		reader, err := mysql.OpenTransactions(account)
		if err != nil {
			return nil, err
		}
		p.sharedReaders[key] = reader.Share()
	}
	return p.sharedReaders[key], nil
}

// openHorizons opens the servers from which readers can get old rows.
func (p *servers) openHorizons() error {
	p.horizons = map[string]repeat.Source{}
	for _, name := range slices.Sorted(maps.Keys(p.joined)) {
		source := repeat.Source{Replicas: map[string]repeat.Server{}}
		for _, host := range append([]string{""}, p.joined[name].Replicas...) {
			reader, err := p.sharedReader(name, host, "horizon")
			if err != nil {
				return err
			}
			if host == "" {
				source.Primary = reader
			} else {
				source.Replicas[host] = reader
			}
		}
		p.horizons[name] = source
	}
	return nil
}

// checkReplica tries whether the node can tell how far a replica has come, and which transactions it has.
func checkReplica(ctx context.Context, name string, c config.SourceConfig, host string) (string, error) {
	primary, err := openReaderAt(name, c, "")
	if err != nil {
		return "", err
	}
	defer primary.Close()

	replica, err := openReaderAt(name, c, host)
	if err != nil {
		return "", err
	}
	defer replica.Close()

	if _, err := replica.ReadFresh(ctx, func() {}); errors.Is(err, mysql.ErrLacksProcess) || errors.Is(err, mysql.ErrFrozen) {
		return "", doubt{fmt.Errorf("its transactions are not seen: %w", err)}
	} else if err != nil {
		return "", err
	}

	commits, err := primary.Commits(ctx)
	if err == nil {
		_, err = replica.Applied(ctx, commits)
	}
	if err != nil && !errors.Is(err, mysql.ErrNoReplica) {
		err = fmt.Errorf("its position cannot be read, for which the account needs REPLICATION CLIENT: %w", err)
	}
	return "shows its transactions, and which changes it has applied", err
}
