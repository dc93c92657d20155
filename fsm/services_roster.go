package fsm

import (
	"cmp"
	"slices"
)

// roster has some of the stored instances of each service, in the order of their registration. It points to their rows, because
// a rollout or an explanation reads a whole service at each event, and looking up and copying each row would dominate that.
type roster map[string][]*Instance

func (r roster) find(v *Instance) (at int, found bool) {
	return slices.BinarySearchFunc(r[v.Service], v, func(a, b *Instance) int {
		return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.ID, b.ID))
	})
}

func (r roster) add(row *Instance) {
	at, _ := r.find(row)
	r[row.Service] = slices.Insert(r[row.Service], at, row)
}

// remove must be called before the row of the instance is replaced or deleted.
func (r roster) remove(v *Instance) {
	at, found := r.find(v)
	switch {
	case !found:
	case len(r[v.Service]) == 1:
		delete(r, v.Service)
	default:
		r[v.Service] = slices.Delete(r[v.Service], at, at+1)
	}
}

func (r roster) count(service string) int { return len(r[service]) }

// ids returns the ids of a service's instances, for callers that change them one after the other.
func (r roster) ids(service string) []string {
	ids := make([]string, len(r[service]))
	for i, v := range r[service] {
		ids[i] = v.ID
	}
	return ids
}
