package address

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"
)

// Redis is the address of a Redis, with an account.
type Redis struct {
	User, Password   string
	Addrs            []string // host:port; several of a cluster, or of sentinels
	Cluster          bool
	MasterName       string // if Addrs are sentinels
	SentinelPassword string
	DB               int
	Encryption
	Ignored []string // names of options
}

// redisScheme matches redis, rediss and valkey, with a kind of deployment, and the schemes of Predis.
var redisScheme = regexp.MustCompile(`(?i)^(?:(?:redis|valkey)(s?)(?:[+-](sentinel|cluster))?|(tls)|tcp|(sentinel))://`)

// redisPairs matches hosts that are followed by an option.
var redisPairs = regexp.MustCompile(`^([\w.:%\[\]-]+, *)+\w+ *=`)

// ParseRedis reads a URL, host:port, or several of those with the options of StackExchange.Redis. password is used if the
// text has none. A word alone before the @ is the password, as redis-cli has it, unless there is another one.
func ParseRedis(text, password string) (Redis, error) {
	r := redisOptions{encryption: encryptionOptions{verifies: true}}
	var p parts
	text = unquoted(text)
	switch scheme := redisScheme.FindStringSubmatch(text); {
	case scheme != nil:
		p = split(text[len(scheme[0]):], unescaped)
		r.encryption.switched = scheme[1] != "" || scheme[3] != ""
		r.Cluster = strings.EqualFold(scheme[2], "cluster")
		r.sentinel = strings.EqualFold(scheme[2]+scheme[4], "sentinel")
	case anyScheme.MatchString(text):
		return Redis{}, errors.New("it must begin with redis://, or with rediss:// for TLS; a Unix socket cannot be used")
	case redisPairs.MatchString(text):
		p = splitPairs(text)
	default:
		p = split(text, literal)
	}

	if r.User, r.Password = p.user, cmp.Or(p.password, password); !p.hasColon && password == "" {
		r.User, r.Password = "", p.user
	}

	if err := r.takePath(p); err != nil {
		return Redis{}, err
	}
	for _, o := range p.options {
		if err := r.take(o); err != nil {
			return Redis{}, err
		}
	}
	return r.result(p.hosts)
}

// splitPairs splits host:port,host:port,name=value,...
func splitPairs(text string) (p parts) {
	var hosts []string
	for item := range strings.SplitSeq(text, ",") {
		if strings.Contains(item, "=") {
			p.options = append(p.options, pairs(item, ",")...)
		} else {
			hosts = append(hosts, item)
		}
	}
	p.hosts = strings.Join(hosts, ",")
	return p
}

// URL returns a URL that [ParseRedis] reads as r, without the ignored options.
func (r Redis) URL() string {
	scheme, account := "redis", ""
	options := append(r.Encryption.options(), Option{"master_name", r.MasterName}, Option{"sentinel_password", r.SentinelPassword})
	if r.Mode == VerifyIdentity {
		scheme, options = "rediss", options[1:]
	}
	if r.Cluster {
		scheme += "+cluster"
	}
	if r.User != "" || r.Password != "" {
		account = Escape(r.User) + ":" + Escape(r.Password) + "@"
	}
	return scheme + "://" + account + strings.Join(r.Addrs, ",") + "/" + strconv.Itoa(r.DB) + query(options)
}
