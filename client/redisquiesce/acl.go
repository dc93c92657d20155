package redisquiesce

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// aclCommands allows all commands of a Cache. TIME is in none of the usual categories.
const aclCommands = "+@read +@write +@scripting +@connection +time"

// aclRefusals are parts of the errors with which the versions of Redis deny a command in a script. These have no code of their own.
var aclRefusals = []string{"ACL failure in script", "The user executing the script can't"}

func isDenied(err error) bool {
	return redis.HasErrorPrefix(err, "NOPERM") || slices.ContainsFunc(aclRefusals, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// withACLAdvice adds the rules that the account needs to an error, if Redis has denied a command for a key or a template.
func (c *Cache) withACLAdvice(err error, key string) error {
	if !isDenied(err) {
		return err
	}

	rules := []string{keyRuleOf(key), "~" + guardPrefixDefault + "*", "~" + c.o.guardPrefix + "*"}
	for template := range c.templates.Range {
		rules = append(rules, keyRuleOf(template.(string)))
	}
	slices.Sort(rules)
	return fmt.Errorf("%w; allow the cache with ACL SETUSER NAME %s %s", err, strings.Join(slices.Compact(rules), " "), aclCommands)
}

// keyRuleOf returns a rule such as ~post:* for a key or a template.
func keyRuleOf(key string) string {
	if end := strings.IndexAny(key, " {*?[\\"); end >= 0 {
		key = key[:end]
	}
	if colon := strings.IndexByte(key, ':'); colon >= 0 {
		key = key[:colon+1]
	}
	return "~" + key + "*"
}
