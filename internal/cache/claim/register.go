package claim

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// readsMax limits how often the hash is read, or a write repeated, while other clusters keep changing it.
const readsMax = 5

// register is the hash of the claims of one Redis, as it was read.
type register struct {
	rediscache.Claims
	sections map[string]json.RawMessage // by owner
	claims   map[string][]Claim         // by owner
}

// readRegister reads the hash. It does not fetch or parse the text again if that is the known one.
func readRegister(ctx context.Context, target rediscache.Target, known register) (register, error) {
	for range readsMax {
		read, err := target.ReadClaims(ctx, known.Claims, slices.Collect(maps.Keys(known.sections)))
		if err != nil {
			return register{}, err
		}
		if read.Version == known.Version {
			known.Claims = read
			return known, nil
		}
		known = parseRegister(read) // the next read has the times of its owners
	}
	return register{}, errBusy
}

// parseRegister takes a text that it cannot read for no claims. The next write replaces it, and the others put theirs back.
func parseRegister(read rediscache.Claims) register {
	r := register{Claims: read, claims: map[string][]Claim{}}
	_ = json.Unmarshal([]byte(read.Text), &r.sections)
	for owner, section := range r.sections {
		var claims []Claim
		_ = json.Unmarshal(section, &claims)
		r.claims[owner] = claims
	}
	return r
}

func (r register) age(owner string) time.Duration { return r.Now.Sub(r.Renewed[owner]) }

// others returns the claims of all owners but one.
func (r register) others(own string) (all []Other) {
	for _, owner := range slices.Sorted(maps.Keys(r.claims)) {
		for _, c := range r.claims[owner] {
			if owner != own {
				all = append(all, Other{Claim: c, Age: r.age(owner), owner: owner})
			}
		}
	}
	return all
}

// replacedBy returns the owners of the claims that some claims replace.
func (r register) replacedBy(own string, claims []Claim) (owners []string) {
	for _, other := range r.others(own) {
		if slices.ContainsFunc(claims, func(c Claim) bool { return c.replaces(other) }) {
			owners = append(owners, other.owner)
		}
	}
	return slices.Compact(owners)
}

// write stores and renews the claims of an owner. It removes the claims that they replace, and those that are very old. It
// reports whether the hash was still as it had been read.
func (r register) write(ctx context.Context, target rediscache.Target, own string, claims []Claim) (bool, error) {
	sections := map[string]any{}
	var gone []string
	for owner, theirs := range r.claims {
		if owner == own {
			continue
		}

		left := slices.DeleteFunc(slices.Clone(theirs), func(c Claim) bool {
			other := Other{Claim: c, Age: r.age(owner)}
			return other.Age > keptFor || slices.ContainsFunc(claims, func(c Claim) bool { return c.replaces(other) })
		})
		switch len(left) {
		case 0:
			gone = append(gone, owner)
		case len(theirs):
			sections[owner] = r.sections[owner]
		default:
			sections[owner] = left
		}
	}

	if len(claims) > 0 {
		sections[own] = claims
	} else {
		gone = append(gone, own)
	}

	if len(sections) == 0 {
		return target.WriteClaims(ctx, r.Claims, "", own, nil)
	}
	text, err := json.Marshal(sections)
	if err != nil {
		return false, err
	}
	return target.WriteClaims(ctx, r.Claims, string(text), own, gone)
}
