package fsm

import (
	"encoding/binary"
	"slices"
)

// RowPack names up to EventsBatchMax rows of one mapping in few bytes. Keys has them in ascending order. Each is stored as the number of
// bytes that it shares with the key before, the number of further bytes, and those bytes. Both numbers are varints. So ["1042"] after
// ["1041"] takes five bytes.
type RowPack struct {
	Mapping string `cbor:"1,keyasint"`
	Rows    int    `cbor:"2,keyasint"`
	Keys    []byte `cbor:"3,keyasint"`
}

// PackRows returns packs that have each of some keys once. It reorders the keys.
func PackRows(mapping string, keys []string) (packs []RowPack) {
	slices.Sort(keys)
	for some := range slices.Chunk(slices.Compact(slices.Clone(keys)), EventsBatchMax) {
		pack := RowPack{Mapping: mapping, Rows: len(some)}
		before := ""
		for _, key := range some {
			shared := sharedBytes(before, key)
			pack.Keys = binary.AppendUvarint(pack.Keys, uint64(shared))
			pack.Keys = binary.AppendUvarint(pack.Keys, uint64(len(key)-shared))
			pack.Keys = append(pack.Keys, key[shared:]...)
			before = key
		}
		packs = append(packs, pack)
	}
	return packs
}

func sharedBytes(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

func (p RowPack) inBounds() bool { return p.Rows > 0 && p.Rows <= EventsBatchMax }

// unpack returns the rows. If the pack is damaged, the last row is [UnknownRow].
func (p RowPack) unpack() []RowRef {
	rows := make([]RowRef, 0, p.Rows)
	var key []byte
	for rest := p.Keys; len(rows) < p.Rows; {
		shared, first := binary.Uvarint(rest)
		further, second := binary.Uvarint(rest[max(first, 0):])
		hasNumbers := first > 0 && second > 0
		if !hasNumbers || shared > uint64(len(key)) || further > uint64(len(rest)-first-second) || shared+further > PKBytesMax {
			return append(rows, RowRef{Mapping: p.Mapping, PK: UnknownRow})
		}
		rest = rest[first+second:]
		key = append(key[:shared], rest[:further]...)
		rest = rest[further:]
		rows = append(rows, RowRef{Mapping: p.Mapping, PK: string(key)})
	}
	return rows
}
