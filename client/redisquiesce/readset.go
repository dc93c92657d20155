package redisquiesce

import (
	"slices"
	"strconv"
)

// place is a string in Redis, or a field of a hash.
type place struct {
	key, field string
	header     bool // only the first identityBytes of the string, which are empty if it is missing
	size       size // of the answer, as far as InMemory knows it
}

type size uint8

const (
	sizeUnknown size = iota
	sizeSmall        // up to smallBytesMax
	sizeMedium
	sizeLarge // from largeBytesMin
)

func (p place) mayBeLarge() bool { return p.size == sizeUnknown || p.size == sizeLarge }

// pipelines splits places into parts of pipelineMax, or of many more if they are small. So a GetMany of copies needs one round trip.
func pipelines(places []place) (parts [][]place) {
	const weightOfOthers = 20
	first, weight := 0, 0
	for i, p := range places {
		if p.size == sizeSmall {
			weight++
		} else {
			weight += weightOfOthers
		}
		if isLast := i == len(places)-1; isLast || weight >= pipelineMax*weightOfOthers {
			parts = append(parts, places[first:i+1])
			first, weight = i+1, 0
		}
	}
	return parts
}

func keysOfPlaces(places []place) []string {
	keys := make([]string, len(places))
	for i, p := range places {
		keys[i] = p.key
	}
	return keys
}

// readSet has the places that one round trip reads, each once, and then their answers.
type readSet struct {
	places  []place
	answers []answer
	index   map[place]int // nil while a search is faster
}

const searchedMax = 8

func (r *readSet) add(p place) {
	if r.find(p) >= 0 {
		return
	}
	r.places = append(r.places, p)
	if len(r.places) <= searchedMax {
		return
	}
	if r.index == nil {
		r.index = map[place]int{}
	}
	for at := len(r.index); at < len(r.places); at++ {
		r.index[r.places[at]] = at
	}
}

// find returns the position of a place, or -1.
func (r *readSet) find(p place) int {
	if r.index == nil {
		return slices.Index(r.places, p)
	}
	if at, found := r.index[p]; found {
		return at
	}
	return -1
}

func (r *readSet) answerAt(p place) answer {
	if at := r.find(p); at >= 0 {
		return r.answers[at]
	}
	return answer{}
}

func (r *readSet) number(p place, otherwise int64) int64 {
	n, err := strconv.ParseInt(string(r.answerAt(p).value), 10, 64)
	if err != nil {
		return otherwise
	}
	return n
}
