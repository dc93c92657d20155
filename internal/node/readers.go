package node

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/catalog"
	"github.com/quiescehq/quiesce/internal/config"
	"github.com/quiescehq/quiesce/internal/replica"
	"github.com/quiescehq/quiesce/outbox/relay"
)

// readers has the tasks that read changes from the sources. To reconciliations and to the status of caches they are one
// reader, which is drained when all of them are.
type readers struct {
	relays *relay.Task
}

func openReaders(cfg config.Config, servers *servers, log taskLog, mappings catalog.Mappings, tables *catalog.TableChecks, logger *slog.Logger) (*readers, error) {
	relays, err := relay.New(cfg.Relay(), relay.Parts{Log: log, Mapper: rowMapper{mappings.Keys, tables.Changed}, Sources: servers.relayServers(), Logger: logger})
	if err != nil {
		return nil, err
	}
	return &readers{relays: relays}, nil
}

func (r *readers) tasks() []replica.Task { return []replica.Task{r.relays} }

func (r *readers) collectors() []prometheus.Collector {
	return []prometheus.Collector{relayCollector{r.relays}}
}

func (r *readers) view() httpapi.Relays { return relaysView{r.relays} }

// Mark returns a mark for the present moment.
func (r *readers) Mark(source string) uint64 { return r.relays.Mark(source) }

// Drained reports whether every change that was visible in the source at the mark has become events, or was refused.
func (r *readers) Drained(source string, mark uint64) bool { return r.relays.Drained(source, mark) }

// Nudge makes the source's readers look at once, and reports whether it has any.
func (r *readers) Nudge(source string) bool { return r.relays.Nudge(source) }
