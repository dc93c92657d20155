package catalog

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	sizeSampleRows = 200

	// What Redis needs beside the bytes of a key and its value, or of a guard's name.
	keyOverheadBytes   = 80
	fieldOverheadBytes = 8
	guardOverheadBytes = 160
)

// setup finds out whether a mapping's cache could be filled and kept right. It changes nothing.
func (m Mappings) setup(ctx context.Context, name string, rule *mapping.Mapping) (*api.MappingSetup, error) {
	spec, out := rule.Spec(), &api.MappingSetup{}
	target := m.servers.Targets[spec.Target]
	source, err := m.plannedRows(ctx, rule)
	if err != nil {
		return nil, edgeError(err)
	}

	if spec.Way == mapping.WayTrigger {
		obstacle, err := m.looks.relays.ForRequest(ctx, spec.Source, func(ctx context.Context) (string, error) {
			return m.relayObstacle(ctx, spec.Source)
		})
		if err != nil {
			obstacle = "the outbox account of source " + spec.Source + " cannot be used: " + PublicReason(err)
		}
		if obstacle != "" {
			out.Obstacles = append(out.Obstacles, obstacle)
		}
	}

	if outbox := m.servers.Outboxes[spec.Source]; spec.Way == mapping.WayOutbox {
		out.NoOutbox = outbox == nil
		out.NoOutboxTable = outbox != nil && outbox.LacksTable(ctx)
	}

	key := rule.Key(slices.Repeat([]string{"0"}, len(rule.KeyColumns())))
	id, err := m.targetIdentity(ctx, spec.Target)
	if err == nil {
		err = target.CheckKind(id)
	}
	if err == nil {
		err = target.MayWrite(ctx, rule, key)
	}
	if err == nil {
		err = m.checkScripts(ctx, spec.Target)
	}
	switch {
	case rediscache.LacksRight(err):
		// The advice has the whole command, because quiesce mapping grants does not know a cache that has not been added yet.
		out.Obstacles = append(out.Obstacles, "the account of target "+spec.Target+" may not write keys such as "+key+
			": run `"+target.AddedGrants(rule)+"` on each Redis server of that target")
	case err != nil:
		out.Obstacles = append(out.Obstacles, "target "+spec.Target+" cannot be used: "+PublicReason(err))
	}

	if headroom, limited := id.Room(); limited {
		out.FreeBytes = new(uint64(headroom) * uint64(len(id.Servers)))
	}
	out.Evicted = id.Evicted()
	if err != nil {
		out.Unexamined = true
		return out, nil
	}

	hasNoKeys, err := m.existing(ctx, name, rule, source, out)
	onlyRemoves := errors.Is(err, rediscache.ErrDenied) && !rule.NeedsRow() // such an account overwrites nothing
	if err != nil && !onlyRemoves {
		out.Unexamined = true
		out.Obstacles = append(out.Obstacles, "the keys that Redis has already cannot be examined: "+PublicReason(err))
	}
	if err != nil || spec.Mode != mapping.WriteThrough {
		return out, nil
	}
	return out, edgeError(m.measure(ctx, rule, source, hasNoKeys, out))
}

// relayObstacle returns why rows of the outbox table would not reach the cluster, or "".
func (m Mappings) relayObstacle(ctx context.Context, source string) (string, error) {
	outbox := m.servers.Outboxes[source]
	if outbox == nil {
		return mapping.NoOutbox(source), nil
	}
	if fault, err := sameDatabase(ctx, source, m.servers.Sources[source], outbox); err != nil || fault != "" {
		return fault, err
	}
	grants, err := outbox.Lacks(ctx)
	if len(grants) == 0 {
		return "", err
	}
	return "the outbox account cannot relay changes; as an administrator of MySQL, run: " + strings.Join(grants, "; "), nil
}

// measure estimates the memory that a fill adds, from the first rows.
func (m Mappings) measure(ctx context.Context, rule *mapping.Mapping, source shard.Rows, hasNoKeys bool, out *api.MappingSetup) error {
	chunk, err := source.ReadPart(ctx, rule, mysql.Part{}, nil, sizeSampleRows)
	if err != nil || len(chunk.Rows) == 0 {
		return err
	}
	if out.Rows, err = source.EstimateRows(ctx, rule, mysql.Part{}); err != nil {
		return err
	}
	out.Rows = max(out.Rows, uint64(len(chunk.Rows)))

	var requests []rediscache.KeyRequest
	var sizes []int
	for i, row := range chunk.Rows {
		if row.Key == nil {
			continue
		}
		writes, _ := rule.AppendWrites(nil, row.Key, &chunk.Rows[i], 0) // a row that cannot be rendered takes no memory
		for _, w := range writes {
			if w.Op != mapping.OpDel && w.Op != mapping.OpDelFields {
				requests, sizes = append(requests, rediscache.KeyRequest{Key: w.Key, Type: rule.Spec().Encoding.Type()}), append(sizes, memoryOf(w))
			}
		}
	}

	var held []mapping.Actual
	if !hasNoKeys {
		held, _ = m.readValues(ctx, rule.Spec().Target, requests) // after a failure, all keys count as new
	}

	bytes := 0
	for i, size := range sizes {
		if held == nil || held[i].Type == mapping.TypeNone {
			bytes += size
		}
	}
	out.Bytes = uint64(bytes) * out.Rows / uint64(len(chunk.Rows))
	return nil
}

func (m Mappings) readValues(ctx context.Context, target string, requests []rediscache.KeyRequest) ([]mapping.Actual, error) {
	leave, err := m.enterTarget(ctx, target)
	if err != nil {
		return nil, err
	}
	defer leave()
	return m.servers.Targets[target].Read(ctx, requests)
}

// memoryOf returns what a key and its guard take, with an eighth for the allocator's rounding.
func memoryOf(w mapping.Write) int {
	bytes := 2*len(w.Key) + len(w.Value)
	for _, f := range w.Fields {
		bytes += len(f.Name) + len(f.Value) + fieldOverheadBytes
	}
	return bytes + bytes/8 + keyOverheadBytes + guardOverheadBytes
}
