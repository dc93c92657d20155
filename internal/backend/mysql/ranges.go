package mysql

import (
	"slices"
	"strconv"
	"strings"
)

// rangeKeysMin is the least number of consecutive integers that a statement asks for as a range.
const rangeKeysMin = 16

// inRanges returns a condition for integer keys that names consecutive ones as ranges, or "" if there are none of those. Bulk
// changes and fills have such keys, and the server reads a range in one pass instead of searching its index for each key.
func inRanges(column string, tuples [][]string) string {
	if len(tuples) < rangeKeysMin {
		return ""
	}

	keys := make([]int64, len(tuples))
	for i, tuple := range tuples {
		var err error
		if keys[i], err = strconv.ParseInt(tuple[0], 10, 64); err != nil {
			return "" // an unsigned number of 64 bits
		}
	}
	slices.Sort(keys)

	var terms, singles []string
	for keys = slices.Compact(keys); len(keys) > 0; {
		n := 1
		for n < len(keys) && keys[n]-1 == keys[n-1] {
			n++
		}
		if n >= rangeKeysMin {
			terms = append(terms, column+" BETWEEN "+strconv.FormatInt(keys[0], 10)+" AND "+strconv.FormatInt(keys[n-1], 10))
		} else {
			for _, key := range keys[:n] {
				singles = append(singles, strconv.FormatInt(key, 10))
			}
		}
		keys = keys[n:]
	}

	if len(terms) == 0 {
		return ""
	}
	if len(singles) > 0 {
		terms = append(terms, column+" IN ("+strings.Join(singles, ", ")+")")
	}
	return "(" + strings.Join(terms, " OR ") + ")"
}
