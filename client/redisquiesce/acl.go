package redisquiesce

import (
	"fmt"
	"regexp"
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

// deniesCommand matches the errors that are about a command. Redis has the same code for those that are about a key.
var deniesCommand = regexp.MustCompile(`no permissions to run|can't run this command`)

// withACLAdvice adds the rules that the account needs to an error, if Redis has denied a command for a key or a template.
func (c *Cache) withACLAdvice(err error, key string) error {
	if !isDenied(err) {
		return err
	}

	keyRules := []string{keyRuleOf(key), "~" + guardPrefixDefault + "*", "~" + c.o.guardPrefix + "*"}
	for template := range c.templates.Range {
		keyRules = append(keyRules, keyRuleOf(template.(string)))
	}
	slices.Sort(keyRules)
	if slices.Contains(keyRules, "~*") { // a key begins with a column or a hash tag, and Redis accepts no pattern after this one
		keyRules = []string{"~*"}
	}
	return fmt.Errorf("%w; %s", err, aclAdvice(c.client, err, slices.Compact(keyRules)...))
}

// aclAdvice returns the command that ends a denial. It has patterns only if a key was denied, because Redis refuses to add one to an
// account that has all keys.
func aclAdvice(rdb redis.UniversalClient, denial error, keyRules ...string) string {
	where, rules := "", aclCommands
	if _, isCluster := rdb.(*redis.ClusterClient); isCluster {
		where, rules = " on each node", rules+" +cluster|slots"
	}
	if !deniesCommand.MatchString(denial.Error()) {
		rules = strings.Join(keyRules, " ") + " " + rules
	}
	return "allow the cache" + where + " with ACL SETUSER NAME " + rules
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
