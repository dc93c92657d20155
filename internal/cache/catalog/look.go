package catalog

import (
	"context"
	"encoding/hex"
	"encoding/json"

	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const shownBytesMax = 64 << 10

// look shows a row, its rendering, and what the cache holds for each of its keys.
func look(ctx context.Context, rule *mapping.Mapping, source shard.Rows, target rediscache.Target, encoded string) (api.KeyCheck, error) {
	tuple, err := mapping.DecodeKey(encoded)
	if err != nil {
		return api.KeyCheck{}, edgeError(err)
	}
	row, err := shard.ReadRow(ctx, source, rule, tuple)
	if err != nil {
		return api.KeyCheck{}, err
	}
	keys := rule.DistinctKeys(tuple)
	held, guards, err := readCache(ctx, rule, target, keys)
	if err != nil {
		return api.KeyCheck{}, unreachable{ErrTargetUnreachable, err}
	}
	out := api.KeyCheck{Row: shownRow(rule, row), Keys: make([]api.CachedKey, len(keys))}
	wanted, unfit := rule.AppendWrites(nil, tuple, row, 0)
	masked := rule.Masks()
	examiner := forms.NewExaminer(rule, forms.Rules{})
	for i, key := range keys {
		shown := &out.Keys[i]
		*shown = api.CachedKey{Key: key, Type: held[i].Type, TTLMs: held[i].TTLMillis, Have: shownActual(rule, masked, held[i]), Guard: shownGuard(rule.Guard(key), guards[i])}
		if row == nil && held[i].Type != mapping.TypeNone && orphan.Classify(rule, key, held[i]) != orphan.Owned {
			out.NeedsApproval = true
		}
		if !rule.NeedsRow() {
			shown.Verdict = foreignVerdict(rule, key, row, held[i])
			continue
		}
		if unfit != nil { // a row that cannot be rendered must have no key
			shown.Verdict, shown.Why = mapping.NotComparable.String(), unfit.Error()
			if held[i].Type != mapping.TypeNone {
				shown.Verdict, shown.Why = mapping.Stale.String(), ""
			}
			continue
		}
		verdict, err := rule.Compare(tuple, row, held[i])
		if err != nil {
			return api.KeyCheck{}, err
		}
		if rule.Spec().Mode == mapping.WriteIfPresent && examiner.OfReaders(tuple, row, held[i]) {
			verdict, shown.Why = examiner.JudgeReaders(row, held[i])
		}
		shown.Verdict = verdict.String()
		if w := wanted[i]; w.Op != mapping.OpDel && w.Op != mapping.OpDelFields {
			shown.Want = shownWrite(rule, masked, row, w)
		}
	}
	return out, nil
}

// foreignVerdict returns the verdict on a key that an application fills.
func foreignVerdict(rule *mapping.Mapping, key string, row *mapping.Row, held mapping.Actual) string {
	verdict, _ := rule.Compare(nil, row, held) // in this mode it only looks at what exists
	if held.Type == mapping.TypeNone {         // also without a row, for nothing was compared
		return api.VerdictNotCached
	}
	part := rule.Compared()
	if part == nil && row == nil && !rule.Loose() {
		return verdict.String()
	}
	if part == nil {
		return api.VerdictNotCompared
	}
	examiner := forms.NewExaminer(part, forms.Rules{})
	if _, own := part.Parse(key); own && row == nil && examiner.HoldsRow(held) {
		return mapping.Stale.String()
	}
	if verdict = examiner.Verdict(key, row, held); verdict == mapping.NotComparable {
		return api.VerdictNotCompared
	}
	return verdict.String()
}

func readCache(ctx context.Context, rule *mapping.Mapping, target rediscache.Target, keys []string) ([]mapping.Actual, []rediscache.GuardState, error) {
	requests, names := make([]rediscache.KeyRequest, len(keys)), make([]string, len(keys))
	for i, key := range keys {
		requests[i], names[i] = rediscache.KeyRequest{Key: key, Type: rule.Spec().Encoding.Type()}, rule.Guard(key)
	}
	guards, err := target.Guards(ctx, names)
	if err != nil {
		return nil, nil, err
	}
	held, err := target.Read(ctx, requests)
	return held, guards, err
}

func shownGuard(key string, g rediscache.GuardState) *api.GuardView {
	if !g.Present || g.Foreign {
		return nil
	}
	return &api.GuardView{Key: key, Token: g.Token, InvalidatedAt: uint64(max(g.InvalidatedMillis, 0)), TTLMs: g.TTLMillis}
}

func shownRow(rule *mapping.Mapping, row *mapping.Row) *api.KeyRow {
	if row == nil || row.PK == nil { // the keys of the whole table have no row of their own
		return nil
	}
	out := &api.KeyRow{PK: row.PK, Values: map[string]*string{}}
	for i, c := range rule.Columns() {
		if row.Values[i].Null {
			out.Values[c.Name] = nil
			continue
		}
		value := text.Clip(cellText(c, row.Values[i]), shownBytesMax)
		if rule.MasksColumn(c.Name) {
			value = maskedText
		}
		out.Values[c.Name] = &value
	}
	return out
}

// cellText returns a cell as text. Bytes are in hexadecimal.
func cellText(c mapping.Column, cell mapping.Cell) string {
	if c.Kind == mapping.KindBinary {
		return hex.EncodeToString(cell.Bytes[:min(len(cell.Bytes), shownBytesMax)])
	}
	return string(cell.Bytes)
}

// maskedText is shown in place of values that the mapping masks.
const maskedText = "***"

// shownActual returns what a key holds as text. If the mapping masks columns, it uses the same form as the differences
// of a reconciliation.
func shownActual(rule *mapping.Mapping, masked bool, held mapping.Actual) string {
	if masked {
		return rule.ShowActual(held, shownBytesMax)
	}
	return shownValue(held.Value, held.Fields)
}

func shownWrite(rule *mapping.Mapping, masked bool, row *mapping.Row, w mapping.Write) string {
	if masked {
		return rule.ShowRow(row, shownBytesMax)
	}
	return shownValue(w.Value, w.Fields)
}

// shownValue returns a string unchanged, and a hash as an object of its fields.
func shownValue(value []byte, fields []mapping.Field) string {
	if fields == nil {
		return text.Clip(string(value), shownBytesMax)
	}
	object := map[string]string{}
	for _, f := range fields {
		if !f.Null {
			object[f.Name] = text.Clip(string(f.Value), shownBytesMax)
		}
	}
	shown, err := json.Marshal(object)
	if err != nil {
		panic(err) // cannot fail: it has only texts
	}
	return text.Clip(string(shown), shownBytesMax)
}
