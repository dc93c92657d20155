package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/internal/config"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/repeat"
)

// openReaderAt returns a reader of the transactions of one of a source's replicas, or of its primary if host is "".
func openReaderAt(name string, c config.SourceConfig, host string) (*mysql.TransactionReader, error) {
	account, err := c.MySQL(name, func(c config.SourceConfig) string { return cmp.Or(c.Watch.DSN, c.DSN) })
	if err != nil {
		return nil, err
	}
	account.Host = host
	return mysql.OpenTransactions(account)
}

// openHorizons opens the servers from which readers can get old rows. The primary gets a second reader, because a reader
// belongs to one task.
func (p *servers) openHorizons() error {
	p.horizons = map[string]repeat.Source{}
	for _, name := range slices.Sorted(maps.Keys(p.cfg.Sources)) {
		source := repeat.Source{Replicas: map[string]repeat.Server{}}
		for _, host := range append([]string{""}, p.cfg.Sources[name].Replicas...) {
			reader, err := openReaderAt(name, p.cfg.Sources[name], host)
			if err != nil {
				return err
			}
			p.horizonReaders = append(p.horizonReaders, reader)
			if host != "" {
				source.Replicas[host] = reader
				continue
			}
			reader.TakeTurnsWith(p.readers[name])
			source.Primary = reader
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
