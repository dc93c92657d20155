package rediscache

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"strings"
	"time"
)

// Limits of one call. The caller must divide larger work.
const (
	batchKeysMax = 1000 // keys of one Begin, Apply, Invalidate, Read or Guards
	fieldsMax    = 1000 // hash fields of one Write; Lua's unpack takes some 8,000 values

	scriptKeysMax  = 100     // keys in one script call: more would not be faster, and would block the server for longer
	scriptBytesMax = 1 << 20 // values in one script call, unless a single value is larger

	addrsMax     = 64   // sentinels, or initial nodes of a cluster
	mastersMax   = 1000 // of a cluster; Redis recommends no more
	poolConnsMax = 16   // of one server
	idleConnsMax = 8    // so that a burst leaves the others to the applications
)

const (
	dialTimeout  = time.Second
	readTimeout  = 2 * time.Second
	writeTimeout = 2 * time.Second
	poolTimeout  = 2 * time.Second
	idleTimeout  = 5 * time.Minute
)

const (
	defaultDeadline = 5 * time.Second
	defaultGuardTTL = 60 * time.Second

	// guardPerDeadline is how many deadlines a guard must live: one for the write that it must refuse, the others in
	// case the server's clock is changed.
	guardPerDeadline = 4

	// backdatedPerDeadline limits the share of the deadline that may have passed before Begin.
	backdatedPerDeadline = 2

	// clockSlack is how much less the server's clock may advance than ours between Begin and Apply, because of rounding
	// to milliseconds and of adjustments by 500 ppm.
	clockSlack = 10 * time.Millisecond

	defaultConfirmTimeout = 500 * time.Millisecond
	confirmTimeoutMax     = 10 * time.Second
	confirmReplicasMax    = 16
)

// Kind is how a Redis is deployed.
type Kind string

// Kinds of deployment.
const (
	Standalone Kind = "standalone" // one server with a fixed address
	Sentinel   Kind = "sentinel"   // one primary, whose address the sentinels know
	Cluster    Kind = "cluster"    // a Redis Cluster
)

// Config describes a Redis. Deadline and GuardTTL are whole milliseconds; zero means the default.
type Config struct {
	Name     string
	Setting  string   // where the user has given the address, for messages; default: targets.NAME
	Kind     Kind     // default: standalone
	Addr     string   // host:port of a standalone server
	Addrs    []string // host:port of the sentinels, or of some nodes of the cluster
	Username string
	Password string
	DB       int         // a cluster has only 0
	TLS      *tls.Config // nil: unencrypted; also used for sentinels

	OnlyReads bool // its keys may be listed on a replica, and by an account without INFO

	MasterName       string // the sentinels' name of the primary
	SentinelUsername string
	SentinelPassword string

	AccountsNow func() Config // new connections use its names and passwords; nil: those above

	Confirm  Confirm
	WhenFull string // WhenFullSkip, which is the default, or WhenFullEvict

	Deadline time.Duration // from Begin to Apply, by the server's clock; default 5 s
	GuardTTL time.Duration // life of a guard after its last write; default 60 s, at least four deadlines
}

// Confirm determines what must have a write before it counts as done. By default that is only the primary's memory.
type Confirm struct {
	Replicas int           // at least this many of the primary's replicas; with AOF: on their disks
	AOF      bool          // the primary's append-only file, on disk; needs Redis 7.2
	Timeout  time.Duration // for one round; default 500 ms
}

func (c Confirm) wanted() bool { return c.Replicas > 0 || c.AOF }

// String returns a text without passwords, so that a Config may be logged.
func (c Config) String() string {
	switch c.Kind {
	case Sentinel:
		return fmt.Sprintf("%s (redis+sentinel://%s/%s/%d)", c.Name, strings.Join(c.Addrs, ","), c.MasterName, c.DB)
	case Cluster:
		return fmt.Sprintf("%s (redis+cluster://%s)", c.Name, strings.Join(c.Addrs, ","))
	}
	return fmt.Sprintf("%s (redis://%s/%d)", c.Name, c.Addr, c.DB)
}

// GoString is used for %#v, which would otherwise print every field.
func (c Config) GoString() string { return c.String() }

// LogValue is used by log handlers that would otherwise print every field.
func (c Config) LogValue() slog.Value { return slog.StringValue(c.String()) }

func (c Config) withDefaults() Config {
	if c.Kind == "" {
		c.Kind = Standalone
	}
	if c.Deadline == 0 {
		c.Deadline = defaultDeadline
	}
	if c.GuardTTL == 0 {
		c.GuardTTL = defaultGuardTTL
	}
	if c.Confirm.Timeout == 0 {
		c.Confirm.Timeout = defaultConfirmTimeout
	}
	return c
}

// Validate returns the error that Open would return.
func (c Config) Validate() error { return c.withDefaults().validate() }

func (c Config) validate() error {
	refuse := func(format string, a ...any) error {
		return fmt.Errorf("%w: target %q: "+format, append([]any{ErrConfig, c.Name}, a...)...)
	}
	switch {
	case c.Name == "":
		return refuse("it has no name")
	case c.DB < 0:
		return refuse("database %d", c.DB)
	case c.WhenFull != "" && c.WhenFull != WhenFullSkip && c.WhenFull != WhenFullEvict:
		return refuse("when_full must be %s or %s, not %q", WhenFullSkip, WhenFullEvict, c.WhenFull)
	case c.Deadline < time.Millisecond:
		return refuse("deadline %v is below 1ms", c.Deadline)
	case c.GuardTTL < guardPerDeadline*c.Deadline:
		return refuse("guard TTL %v is less than %d deadlines of %v", c.GuardTTL, guardPerDeadline, c.Deadline)
	case c.Confirm.Replicas < 0 || c.Confirm.Replicas > confirmReplicasMax:
		return refuse("confirmation by %d replicas, at most %d", c.Confirm.Replicas, confirmReplicasMax)
	case c.Confirm.Timeout < time.Millisecond || c.Confirm.Timeout > confirmTimeoutMax:
		return refuse("confirmation within %v, between 1ms and %v", c.Confirm.Timeout, confirmTimeoutMax)
	}
	for _, addr := range append([]string{c.Addr}, c.Addrs...) {
		if strings.ContainsAny(addr, "@/") {
			return refuse("an address is host:port and nothing else; username, password, db and tls stand beside it") // it may hold a password
		}
	}
	return c.validatePlaces(refuse)
}

func (c Config) validatePlaces(refuse func(format string, a ...any) error) error {
	if c.Kind == Standalone {
		if c.Addr == "" || len(c.Addrs) > 0 || c.MasterName != "" {
			return refuse("a standalone server has one address and no name among sentinels")
		}
		return nil
	}
	switch {
	case c.Kind != Sentinel && c.Kind != Cluster:
		return refuse("kind %q: %s, %s or %s", c.Kind, Standalone, Sentinel, Cluster)
	case c.Addr != "" || len(c.Addrs) == 0 || len(c.Addrs) > addrsMax:
		return refuse("kind %s takes 1 to %d addresses in addrs, and none in addr", c.Kind, addrsMax)
	case c.Kind == Sentinel && c.MasterName == "":
		return refuse("the sentinels need the name of the primary")
	case c.Kind == Cluster && (c.DB != 0 || c.MasterName != ""):
		return refuse("a cluster has database 0 only, and no sentinels")
	}
	return nil
}
