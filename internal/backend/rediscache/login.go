package rediscache

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/backend/address"
)

// loginRefusals has the texts for the server's refusals of a connection, by the beginning of its reply. Most of these
// replies have no code of their own. %s is the setting with the address.
var loginRefusals = []struct{ reply, text string }{
	{"NOAUTH", "Redis needs a password; add it to %s, as in redis://:PASSWORD@host:6379"},
	{"WRONGPASS", "Redis refuses the user name or the password in %s; correct them"},
	{"ERR AUTH <password> called without", "Redis has no password, and %s gives one; leave it out"},
	{"ERR DB index is out of range", "Redis has no database of the number in %s; it usually has 0 to 15"},
	{"ERR SELECT is not allowed in cluster mode", "a Redis Cluster has only database 0; leave the number out of %s"},
	{"DENIED", "Redis is in protected mode, and refuses other machines; give it a password, and add that to %s"},
}

// Further texts of explain. %s is the setting with the address.
const (
	clusterText   = "the Redis in %s is a cluster; begin its address with redis+cluster://, or with rediss+cluster:// for TLS"
	crossSlotText = "the Redis in %s is sharded, and refuses commands with keys of several slots (CROSSSLOT); " +
		"begin its address with redis+cluster://, for which a database of Redis Enterprise needs the OSS Cluster API"
	sentinelText = "Sentinel refuses the login; set sentinel_password in %s, because Sentinel does not get the password of Redis"
	closedText   = "Redis has closed the connection; if it always does, it may have reached maxclients, " +
		"or %s may name a proxy such as twemproxy, which cannot be used"
	closedTLSHint = ", or a server that needs TLS, whose address begins with rediss://"
)

// explain adds the cause to the error of a connection that could not be made, or that leads to another kind of server.
func (c Config) explain(err error) error {
	setting := cmp.Or(c.Setting, "targets."+c.Name)
	text, lasting := address.ExplainNetwork(err, "Redis", setting)
	if reply, refused := errors.AsType[redis.Error](err); refused {
		for _, known := range loginRefusals {
			if strings.HasPrefix(reply.Error(), known.reply) {
				text, lasting = fmt.Sprintf(known.text, setting), true
			}
		}
	}

	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	switch {
	case errors.Is(err, ErrKind):
		text = fmt.Sprintf(clusterText, setting)
		lasting = true
	case errors.Is(err, errNoSentinel) && redis.IsAuthError(err):
		text = fmt.Sprintf(sentinelText, setting)
		lasting = true
	case redis.HasErrorPrefix(err, "CROSSSLOT") && c.Kind != Cluster:
		text = fmt.Sprintf(crossSlotText, setting)
		lasting = true
	case text == "" && closed:
		text = fmt.Sprintf(closedText, setting)
		if c.TLS == nil {
			text += closedTLSHint
		}
	}

	if text == "" || address.FailureOf(err) != nil {
		return err
	}
	return &address.Failure{Text: text, Where: cmp.Or(c.Addr, strings.Join(c.Addrs, ",")), Lasting: lasting, Err: err}
}

// ConfigOf returns the configuration for an address.
func ConfigOf(name string, a address.Redis) (Config, error) {
	out := Config{Name: name, Username: a.User, Password: a.Password, DB: a.DB, MasterName: a.MasterName, SentinelPassword: a.SentinelPassword}
	switch {
	case a.MasterName != "":
		out.Kind, out.Addrs = Sentinel, a.Addrs
	case a.Cluster:
		out.Kind, out.Addrs = Cluster, a.Addrs
	default:
		out.Addr = a.Addrs[0]
	}
	var err error
	out.TLS, err = a.Client()
	return out, err
}
