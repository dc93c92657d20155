package client

import (
	"database/sql"
	"encoding/json"
	"errors"
	"testing"
	"uuid"

	"github.com/quiescehq/quiesce/client/api"
)

func TestEnqueue_KeysAreExactText(t *testing.T) {
	t.Parallel()
	type id uint64
	for _, tc := range []struct {
		pk   any
		want string
	}{
		{42, `["42"]`},
		{int64(-9223372036854775808), `["-9223372036854775808"]`},
		{uint64(18446744073709551615), `["18446744073709551615"]`},
		{id(7), `["7"]`},
		{"a\"b", `["a\"b"]`},
		{[]any{1, "x"}, `["1","x"]`},
		{[]int{1, 2}, `["1","2"]`},
		{uuid.UUID{0: 0xab, 15: 1}, `["ab000000-0000-0000-0000-000000000001"]`},
		{[]any{7, new(uuid.Max())}, `["7","ffffffff-ffff-ffff-ffff-ffffffffffff"]`},
		{sql.NullInt64{Int64: 3, Valid: true}, `["3"]`},
	} {
		parts, err := encodePK(tc.pk)
		got, _ := json.Marshal(parts)
		if err != nil || string(got) != tc.want {
			t.Errorf("%v: %s, %v; want %s", tc.pk, got, err, tc.want)
		}
	}
	for _, pk := range []any{nil, 1.5, true, [16]byte{}, sql.NullInt64{}, []any{}, []any{nil}, map[string]int{}, make([]int, api.PKPartsMax+1)} {
		if _, err := encodePK(pk); !errors.Is(err, ErrPK) {
			t.Errorf("%v: got %v", pk, err)
		}
	}
}
