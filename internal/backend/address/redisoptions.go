package address

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	redisPort    = "6379"
	sentinelPort = "26379"
)

// redisOptions collects the path, the options and the hosts of an address of Redis.
type redisOptions struct {
	Redis
	encryption encryptionOptions
	sentinel   bool // the scheme says that the hosts are sentinels
	symfony    bool // an option of Symfony names the primary; there a sentinel has the usual port of Redis

	hasDB, hasDBOption bool
}

const (
	adviceHosts  = "write the hosts before the path, as in redis://host:6379/0, redis+cluster://a:6379,b:6379 or redis+sentinel://a:26379,b:26379/mymaster/0"
	adviceSocket = "a Unix socket cannot be used, so write the host and the port, as in redis://host:6379/0"
)

// places has the words in the names of options that say where the keys are, and what to write instead of such an option.
var places = []struct {
	words  []string
	advice string
}{
	{[]string{"host", "hosts", "hostname", "port", "addr", "addrs", "address", "server", "servers", "endpoint", "endpoints", "url", "nodes",
		"startupnodes", "sentinel", "sentinels", "sentineladdrs", "master", "service", "replication", "cluster", "rediscluster", "clustermode",
		"shards"}, adviceHosts},
	{[]string{"path", "socket", "socketpath", "unixsocket", "unixsocketpath"}, adviceSocket},
	{[]string{"db", "database", "dbindex", "dbnum", "dbnumber", "databaseindex", "databaseid", "index", "select", "virtualhost"},
		"write the number of the database after the host, as in redis://host:6379/0"},
	{[]string{"prefix", "keyprefix", "globalkeyprefix", "namespace"}, "leave it out, and begin the key of each cache with that prefix"},
}

// takePath takes the database, and with sentinels the name of the primary from /name/0, /0/name or /0#name.
func (r *redisOptions) takePath(p parts) error {
	if !r.sentinel {
		if p.hosts == "" && strings.Trim(p.path, "/0123456789") != "" {
			return errors.New("it has a path and no host; " + adviceSocket)
		}
		return r.takeDB(strings.Trim(p.path, "/"))
	}
	r.MasterName = p.fragment
	for word := range strings.FieldsFuncSeq(p.path, func(r rune) bool { return r == '/' }) {
		takeWord := r.takeMasterName
		if _, err := strconv.Atoi(word); err == nil {
			takeWord = r.takeDB
		}
		if err := takeWord(word); err != nil {
			return err
		}
	}
	return nil
}

func (r *redisOptions) take(o Option) error {
	switch o.key() {
	case "user", "username":
		r.User = o.Value
	case "password", "auth":
		r.Password = o.Value
	case "sentinelpassword":
		r.SentinelPassword = o.Value
	case "db", "database", "defaultdatabase":
		r.hasDB = r.hasDBOption // these override the path, as in redis-py, go-redis and Predis
		r.hasDBOption = true
		return r.takeDB(o.Value)
	case "dbindex":
		r.hasDBOption = true
		return r.takeDB(o.Value)
	case "sentinelmasterid", "mastername", "servicename", "service":
		return r.takeMasterName(o.Value)
	case "redissentinel", "sentinelmaster":
		r.symfony = true
		return r.takeMasterName(o.Value)
	case "cluster", "rediscluster":
		return r.takeCluster(o)
	case "scheme":
		return r.takeScheme(o)
	case "driver":
		if !strings.EqualFold(o.Value, "tls") { // which Laravel reads as the scheme
			return r.takeOther(o)
		}
		r.encryption.switched = true
	default:
		return r.takeOther(o)
	}
	return nil
}

func (r *redisOptions) takeDB(value string) error {
	if value == "" {
		return nil
	}
	db, err := strconv.Atoi(value)
	if err != nil || db < 0 {
		return errors.New("its database must be a number, as in redis://host:6379/0")
	}
	if r.hasDB && r.DB != db {
		return errors.New("it names two databases; keep only the one that your application uses, as in redis://host:6379/0")
	}
	r.DB = db
	r.hasDB = true
	return nil
}

func (r *redisOptions) takeMasterName(name string) error {
	if name == "" {
		return nil
	}
	if r.MasterName != "" && r.MasterName != name {
		return errors.New("it names two primaries; keep only one, as in redis+sentinel://host:26379/mymaster/0")
	}
	r.MasterName = name
	return nil
}

// takeCluster takes a switch, or the word by which Predis tells a Redis Cluster from its own sharding.
func (r *redisOptions) takeCluster(o Option) error {
	switch {
	case isTrue(o.Value), strings.EqualFold(o.Value, "redis"):
		r.Cluster = true
	case o.Value != "" && !isOff(o.Value):
		return errPlace(o.key(), adviceHosts)
	}
	return nil
}

// takeScheme takes an option that stands for the scheme. It can turn TLS on, but not off.
func (r *redisOptions) takeScheme(o Option) error {
	switch strings.ToLower(o.Value) {
	case "tls", "ssl", "rediss", "valkeys":
		r.encryption.switched = true
	case "tcp", "redis", "valkey", "":
	default:
		return errors.New("its option scheme must be tcp or tls; " + adviceSocket)
	}
	return nil
}

// takeOther takes an option about TLS, refuses one about the place of the keys, and notes any other as ignored.
func (r *redisOptions) takeOther(o Option) error {
	if taken, err := r.encryption.take(o); taken {
		return err
	}
	// PHP nests names, as in host[a:6379] and options[prefix].
	for word := range strings.FieldsFuncSeq(o.key(), func(r rune) bool { return r == '[' || r == ']' }) {
		saysNothing := o.Value == "" && word == o.key()
		for _, place := range places {
			if slices.Contains(place.words, word) && !saysNothing {
				return errPlace(word, place.advice)
			}
		}
	}
	if _, rest, _ := strings.Cut(o.Value, ";"); strings.Contains(rest, "=") { // Lettuce reads further options there
		return errors.New("its options must be separated by &, and not by a semicolon")
	}
	r.Ignored = append(r.Ignored, shown(o))
	return nil
}

// errPlace returns the refusal of an option. word is one of those in places, so it is no part of a host or a password.
func errPlace(word, advice string) error {
	return fmt.Errorf("its option %s says where the keys are, and cannot be honoured; %s", word, advice)
}

// result returns the address with these hosts.
func (r *redisOptions) result(hosts string) (Redis, error) {
	r.Encryption = r.encryption.result()
	switch {
	case r.sentinel && r.MasterName == "":
		return Redis{}, errors.New("it must name the primary, as in redis+sentinel://host:26379/mymaster/0")
	case r.Cluster && r.MasterName != "":
		return Redis{}, errors.New("it names both a cluster and the primary of sentinels; " + adviceHosts)
	case r.Mode == Preferred:
		return Redis{}, errors.New("a Redis has TLS or not, so it cannot be preferred: write rediss:// or redis://")
	}

	usual := redisPort
	if r.MasterName != "" && !r.symfony {
		usual = sentinelPort
	}
	for host := range strings.SplitSeq(hosts, ",") {
		addr, err := withPort(strings.TrimSpace(host), usual)
		if err != nil {
			return Redis{}, err
		}
		r.Addrs = append(r.Addrs, addr)
	}

	if len(r.Addrs) > 1 && r.MasterName == "" {
		r.Cluster = true
	}
	return r.Redis, nil
}
