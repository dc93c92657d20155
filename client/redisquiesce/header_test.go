package redisquiesce

import (
	"testing"

	"github.com/quiescehq/quiesce/client/internal/statement"
)

func TestFill_OfALargeValueAlwaysHasItsID(t *testing.T) {
	const fills = 10_000 // a random byte of the header has each of its values many times
	var req request
	req.typed, req.prefix = &valueType{id: "8 bytes."}, prefixOf(1)

	for name, loadedMs := range map[string]int64{"with a time": 1_800_000_000_000, "without a time": 0} {
		withID := 0
		for range fills {
			e := entry{value: make([]byte, 2*smallBytesMax), loadedMs: loadedMs}
			(&scope{statements: new(statement.Trace)}).finish(&req, &e)
			if hasFillID(e.value) {
				withID++
			}
		}
		if withID != fills {
			t.Errorf("%s, %d of %d fills have an id", name, withID, fills)
		}
	}
}
