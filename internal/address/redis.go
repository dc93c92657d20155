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

const (
	redisPort    = "6379"
	sentinelPort = "26379"
)

// redisScheme matches redis, rediss and valkey, with a kind of deployment, and the schemes of Predis.
var redisScheme = regexp.MustCompile(`(?i)^(?:(?:redis|valkey)(s?)(?:[+-](sentinel|cluster))?|(tls)|tcp|(sentinel))://`)

// redisPairs matches hosts that are followed by an option.
var redisPairs = regexp.MustCompile(`^([\w.:%\[\]-]+, *)+\w+ *=`)

// ParseRedis reads a URL, host:port, or several of those with the options of StackExchange.Redis. password is used if the
// text has none. A word alone before the @ is the password, as redis-cli has it, unless there is another one.
func ParseRedis(text, password string) (Redis, error) {
	var r Redis
	var p parts
	var sentinel bool
	encryption := encryptionOptions{}
	text = unquoted(text)
	switch scheme := redisScheme.FindStringSubmatch(text); {
	case scheme != nil:
		p = split(text[len(scheme[0]):], unescaped)
		encryption.switched = scheme[1] != "" || scheme[3] != ""
		r.Cluster, sentinel = strings.EqualFold(scheme[2], "cluster"), strings.EqualFold(scheme[2]+scheme[4], "sentinel")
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
	db := r.takePath(p, sentinel)
	for _, o := range p.options {
		switch o.key() {
		case "db", "database", "defaultdatabase":
			db = o.Value
		case "user", "username":
			r.User = o.Value
		case "password", "auth":
			r.Password = o.Value
		case "sentinelmasterid", "mastername", "servicename":
			r.MasterName = o.Value
		case "sentinelpassword":
			r.SentinelPassword = o.Value
		default:
			if taken, err := encryption.take(o); err != nil {
				return Redis{}, err
			} else if !taken {
				r.Ignored = append(r.Ignored, shown(o))
			}
		}
	}
	var err error
	if r.DB, err = strconv.Atoi(cmp.Or(db, "0")); err != nil || r.DB < 0 {
		return Redis{}, errors.New("its database must be a number, as in redis://host:6379/0")
	}
	if sentinel && r.MasterName == "" {
		return Redis{}, errors.New("it must name the primary, as in redis+sentinel://host:26379/mymaster/0")
	}
	if r.Encryption = encryption.result(); r.Mode == Preferred {
		return Redis{}, errors.New("a Redis has TLS or not, so it cannot be preferred: write rediss:// or redis://")
	}
	return r, r.takeHosts(p.hosts)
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

// takePath takes the name of the primary from /name/0, /0/name or /0#name, and returns the database.
func (r *Redis) takePath(p parts, sentinel bool) (db string) {
	if !sentinel {
		return strings.Trim(p.path, "/")
	}
	r.MasterName = p.fragment
	for word := range strings.FieldsFuncSeq(p.path, func(r rune) bool { return r == '/' }) {
		if _, err := strconv.Atoi(word); err == nil {
			db = word
		} else {
			r.MasterName = word
		}
	}
	return db
}

func (r *Redis) takeHosts(hosts string) error {
	usual := redisPort
	if r.MasterName != "" {
		usual = sentinelPort
	}
	for host := range strings.SplitSeq(hosts, ",") {
		addr, err := withPort(strings.TrimSpace(host), usual)
		if err != nil {
			return err
		}
		r.Addrs = append(r.Addrs, addr)
	}
	r.Cluster = r.Cluster || len(r.Addrs) > 1 && r.MasterName == ""
	return nil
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
