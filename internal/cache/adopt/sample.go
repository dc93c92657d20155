package adopt

import (
	"cmp"
	"context"
	"slices"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

const placesMax = 3 // of a value, that are compared with the rows of one table

// sample is a group with the values of its sampled keys.
type sample struct {
	*group
	target rediscache.Target

	// These are nil until read has been called.
	values  []mapping.Actual
	objects []forms.Objects
	members map[forms.Place]map[string]bool // the plain names that any object at a place has
}

// read fetches the values, unless it has done so before.
func (s *sample) read(ctx context.Context) (err error) {
	if s.values != nil {
		return nil
	}
	if s.values, err = peek(ctx, s.target, s.samples); err != nil {
		return err
	}
	s.members = map[forms.Place]map[string]bool{}
	for _, value := range s.values {
		objects := forms.ObjectsOf(value)
		for place, all := range objects {
			objects[place] = all[:min(len(all), sharedRowsMax)]
			s.noteMembers(place, objects[place])
		}
		s.objects = append(s.objects, objects)
	}
	return nil
}

func (s *sample) noteMembers(place forms.Place, objects []forms.Object) {
	if s.members[place] == nil {
		s.members[place] = map[string]bool{}
	}
	for _, object := range objects {
		for name := range object.Members {
			s.members[place][name] = true
		}
	}
}

// columnsAt returns how many columns of a table have a member at a place.
func (s *sample) columnsAt(t *table, place forms.Place) int {
	members := s.members[place]
	return count(t.plainColumns, func(name string) bool { return members[name] })
}

// placesOf returns where the values have objects that look like rows of a table, the likeliest place first. Most members of such an
// object are columns, or most columns are members.
func (s *sample) placesOf(t *table) (places []forms.Place) {
	for place, members := range s.members {
		columns := s.columnsAt(t, place)
		if columns > 1 && 2*columns > min(len(members), len(t.columns)) {
			places = append(places, place)
		}
	}
	slices.SortFunc(places, func(a, b forms.Place) int {
		return cmp.Or(s.columnsAt(t, b)-s.columnsAt(t, a), cmp.Compare(a.Path, b.Path), trueFirst(b.List, a.List))
	})
	return places[:min(len(places), placesMax)]
}

// resembled returns the tables whose rows the values look most like. A row that another one embeds does not count.
func (s *sample) resembled(tables []*table) (best []*table) {
	const unwrappedBonus = 1 << 20
	most := 1
	for _, t := range tables {
		score := 0
		for _, place := range s.placesOf(t) {
			columns := s.columnsAt(t, place)
			if place.Path == "" {
				columns += unwrappedBonus
			}
			score = max(score, columns)
		}
		if score > most {
			most = score
			best = nil
		}
		if score == most {
			best = append(best, t)
		}
	}
	return best
}
