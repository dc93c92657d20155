package redisquiesce

import (
	"fmt"
	"strings"
)

const guardPrefix = "qf:"

// GuardKey returns the name of a key's guard. Redis Cluster derives a key's slot from the text between its first { and
// the next }, or from the whole key if there is none. The guard contains that text, too. No two keys have the same
// guard: in one form the prefix is followed by a brace, in the other by a colon.
func GuardKey(key string) (string, error) {
	return guardOf(guardPrefix, key)
}

func guardOf(prefix, key string) (string, error) {
	tagged, err := hasHashTag(key)
	switch {
	case err != nil:
		return "", err
	case tagged:
		return prefix + ":" + key, nil
	}
	return prefix + "{" + key + "}", nil
}

// hasHashTag returns an error if a key can have no guard.
func hasHashTag(key string) (bool, error) {
	if n := len(key); n == 0 || n > KeyBytesMax {
		return false, fmt.Errorf("%w: %d bytes, not 1 to %d", ErrKey, n, KeyBytesMax)
	}
	_, rest, opened := strings.Cut(key, "{")
	tag, _, closed := strings.Cut(rest, "}")
	tagged := opened && closed && tag != ""
	if !tagged && strings.ContainsAny(key, "{}") {
		return false, fmt.Errorf("%w: a brace that belongs to no hash tag", ErrKey)
	}
	return tagged, nil
}
