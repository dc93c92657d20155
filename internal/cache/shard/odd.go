package shard

import (
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Odd returns the shards that [mapping.OddShards] finds. A table that only {n} has let in is as it was declared.
func Odd(spec mapping.Spec, all []fsm.Shard) (odd []fsm.Shard) {
	if !strings.Contains(spec.TableName().String(), "*") {
		return nil
	}

	labels := make([]string, len(all))
	for i, x := range all {
		labels[i], _ = spec.ShardOf(x.Source, mapping.TableName{Database: x.Database, Table: x.Table})
	}

	isOdd := mapping.OddShards(labels)
	for i, x := range all {
		if isOdd[labels[i]] {
			odd = append(odd, x)
		}
	}
	return odd
}
