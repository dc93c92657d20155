package tracking

import (
	"errors"
	"slices"
	"strings"
	"unicode"
)

// By default, Redis remembers each key that a tracking connection has read, even after the connection has closed. In broadcast mode it
// remembers only prefixes, but reports every change under them, and would buffer those reports without limit for a frozen process. So
// the connection also subscribes to a channel, on which nobody publishes. That puts it under Redis's output buffer limit for subscribers.

const (
	channel = "qg:tracking"

	// prefixesMax limits the prefixes of a connection, because Redis compares each written key with all of them.
	prefixesMax = 128
	everyKey    = ""
)

// startTracking turns broadcast mode on, or the default mode if the account may not subscribe.
func (l *link) startTracking() error {
	// SUBSCRIBE has a reply only if it fails. Otherwise the first reply is that of PING.
	_, refused := l.call([]string{"SUBSCRIBE", channel}, []string{"PING"})
	if refused == nil {
		l.prefixes = []string{channel} // without any prefix, Redis would report every key
		_, err := l.call(broadcastCommand(l.prefixes...))
		return err
	}
	if !errors.As(refused, new(refusal)) {
		return refused
	}

	if _, err := l.receive(); err != nil {
		return err
	}
	if _, err := l.call([]string{"CLIENT", "TRACKING", "ON"}); err != nil {
		return err
	}
	l.prefixes = []string{everyKey}
	l.store.warnOfKeys.Do(func() {
		l.store.config.Log.Warn("InMemory takes memory in Redis for each key and instance, because the account may not subscribe; "+
			"allow that with ACL SETUSER NAME &"+channel+" +subscribe, or with +subscribe alone if it has all channels", "error", refused)
	})
	return nil
}

func broadcastCommand(prefixes ...string) []string {
	command := []string{"CLIENT", "TRACKING", "ON", "BCAST"}
	for _, prefix := range prefixes {
		command = append(command, "PREFIX", prefix)
	}
	return command
}

// trackingChange makes Redis report the keys that a round fetches.
type trackingChange struct {
	commands [][]string
	prefixes []string // that Redis reports afterwards
	restarts bool     // tracking is off for a moment, so earlier copies cannot be trusted
}

// track adds the prefixes that some places need.
func (l *link) track(places []Place) (change trackingChange) {
	for _, p := range places {
		if isCovered(p.Key, l.prefixes) {
			continue
		}
		prefix, isWanted := p.Key, true
		if p.Field == "" {
			prefix, isWanted = l.store.config.Host.PrefixOf(p.Key)
		}
		if !isWanted {
			continue
		}
		if len(l.prefixes) >= prefixesMax {
			prefix = everyKey
		}

		// Redis refuses prefixes that overlap, and can only forget all of them at once.
		others := slices.DeleteFunc(slices.Clone(l.prefixes), func(other string) bool { return strings.HasPrefix(other, prefix) })
		change.restarts = change.restarts || len(others) < len(l.prefixes)
		change.commands = append(change.commands, broadcastCommand(prefix))
		l.prefixes = append(others, prefix)
	}

	change.prefixes = l.prefixes
	if change.restarts {
		change.commands = [][]string{{"CLIENT", "TRACKING", "OFF"}, broadcastCommand(l.prefixes...)}
	}
	return change
}

func isCovered(key string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// GuessPrefix returns a prefix that a key without a template probably shares with others, such as order: for order:42.
func GuessPrefix(key string) string {
	if colon := strings.IndexByte(key, ':'); colon >= 0 {
		key = key[:colon+1]
	}
	if digit := strings.IndexFunc(key, unicode.IsDigit); digit >= 0 {
		key = key[:max(1, digit)]
	}
	return key
}
