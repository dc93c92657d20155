package rediscache

import (
	"encoding/json"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// addMembers adds the arguments for a set or sorted set. ZADD wants each score before its member.
func (c *call) addMembers(token *uint64, op any, write *mapping.Write) {
	var items []string
	_ = json.Unmarshal(write.Value, &items) // package mapping has encoded it
	c.values = append(c.values, token, op, &write.TTLMillis, len(items), 0)
	for i := range items {
		if write.Op == mapping.OpScoredMembers {
			i ^= 1
		}
		c.values = append(c.values, items[i])
	}
}

func membersContent(reply redis.Cmder) (mapping.Actual, error) {
	if err := reply.Err(); err != nil {
		return mapping.Actual{}, otherType(err)
	}

	var members []mapping.Member
	kind := mapping.TypeSet
	switch reply := reply.(type) {
	case *redis.StringSliceCmd:
		for _, name := range reply.Val() {
			members = append(members, mapping.Member{Name: name})
		}
	case *redis.ZSliceCmd:
		kind = mapping.TypeSortedSet
		for _, z := range reply.Val() {
			members = append(members, mapping.Member{Name: fmt.Sprint(z.Member), Score: mapping.Score(z.Score)})
		}
	}

	if len(members) == 0 {
		return mapping.Actual{Type: mapping.TypeNone}, nil
	}
	return mapping.Actual{Type: kind, Value: mapping.EncodeMembers(members)}, nil
}
