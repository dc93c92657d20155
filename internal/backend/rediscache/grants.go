package rediscache

import (
	"cmp"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// passwordPlaceholder is no rule of an ACL, so that the server refuses the command until a password is filled in.
const passwordPlaceholder = "REPLACE_WITH:>PASSWORD"

const resets = "resetkeys resetchannels"

func (t *redisTarget) Grants(account string, m *mapping.Mapping) string {
	return strings.Join([]string{"ACL SETUSER", account, "on", passwordPlaceholder, resets, "-@all", t.rules(m)}, " ")
}

func (t *redisTarget) AddedGrants(m *mapping.Mapping) string {
	return "ACL SETUSER " + aclWord(cmp.Or(t.config.Username, "default")) + " " + t.rules(m)
}

func (t *redisTarget) rules(m *mapping.Mapping) string {
	keys, guards := m.KeyPatterns()
	var words []string
	for _, pattern := range append(append(keys, guards...), markerPrefix+"*") {
		words = append(words, aclWord("~"+withoutSpaces(pattern)))
	}
	for _, command := range t.commands(m) {
		words = append(words, "+"+command)
	}
	return strings.Join(words, " ")
}

// AccessString returns the rules of a command from [Target.Grants] in the form that Amazon ElastiCache takes: without the
// account, the password and the resets, and unquoted. It returns "" for any other text.
func AccessString(command string) string {
	_, rules, found := strings.Cut(command, resets)
	if !found || !strings.HasPrefix(command, "ACL SETUSER ") {
		return ""
	}
	words := []string{"on"}
	for word := range strings.FieldsSeq(rules) {
		if quoted, is := strings.CutPrefix(word, `"`); is {
			word = strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(strings.TrimSuffix(quoted, `"`))
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// withoutSpaces replaces white space and control characters, which the pattern of an ACL cannot hold, by the class of
// the bytes that are no visible ASCII.
func withoutSpaces(pattern string) string {
	var out strings.Builder
	for _, b := range []byte(pattern) {
		if b <= ' ' {
			out.WriteString("[^!-~]")
		} else {
			out.WriteByte(b)
		}
	}
	return out.String()
}

// aclWord quotes an argument for redis-cli, if necessary.
func aclWord(s string) string {
	if strings.ContainsAny(s, ` "'\`) {
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"`
	}
	return s
}

func (t *redisTarget) commands(m *mapping.Mapping) []string {
	spec := m.Spec()
	// For each connection, for the scripts around a value, and for reading guards.
	commands := []string{"hello", "time", "info", "evalsha", "script|load", "hmget", "hget", "hset", "hdel", "pexpire", "pttl", "type", "unlink"}
	add := func(needed bool, more ...string) {
		if needed {
			commands = append(commands, more...)
		}
	}
	kind := spec.Encoding.Type()
	hash, text := kind == mapping.TypeHash, kind == mapping.TypeString
	add(m.NeedsRow() && text || spec.OnWrongType == mapping.WrongTypeReplace, "set")
	unguarded := m.LeaderWritesAlone() && t.config.Kind != Cluster // without these two commands, each key costs more
	add(unguarded || m.OnlyRemoves() && spec.Way == mapping.WayBinlog, "exists")
	add(unguarded && text && spec.TTLMillis == 0, "mset")
	add(m.NeedsRow() && hash && spec.TTLMillis == 0, "persist")
	add(m.NeedsRow() && !t.MayEvict(), "memory|usage") // to notice values that outgrow a full server
	add(hash || m.OnlyRemoves(), "hgetall")
	add(m.OnlyRemoves(), "getrange", "hlen") // to examine the application's values, whose type is unknown before the adoption
	add(kind == mapping.TypeSet, "sadd", "smembers")
	add(kind == mapping.TypeSortedSet, "zadd", "zrange")
	add(text && t.config.Kind != Cluster, "mget")
	add(text && t.config.Kind == Cluster, "get")
	add(true, "scan", "dbsize")              // to find keys without a row
	add(spec.ReadersFill(), "script|exists") // to find out whether readers need guards
	add(len(spec.Prefixes) > 0, "client|tracking")
	add(t.hasNoTouch.Load(), "client|no-touch") // an older server would refuse the rule
	add(t.config.Kind == Cluster, "cluster|slots")
	add(t.config.DB != 0, "select")
	add(t.config.Confirm.Replicas > 0 && !t.config.Confirm.AOF, "wait")
	add(t.config.Confirm.AOF, "waitaof")
	return commands
}
