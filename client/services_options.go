package client

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// leaseTTLDefault is longer than a failover of the cluster, and short enough to detect lost instances soon.
const (
	leaseTTLDefault = 10 * time.Second
	leaseTTLMin     = api.SessionTTLMinMs * time.Millisecond
	leaseTTLMax     = api.SessionTTLMaxMs * time.Millisecond
)

// devAddr is the address of quiesce-node -dev.
const devAddr = "127.0.0.1:7400"

// Intent is the purpose of a stop.
type Intent string

// Intents of a stop.
const (
	Restart Intent = api.IntentRestart // another instance replaces this one soon
	Remove  Intent = api.IntentRemove  // this instance is not replaced
)

func (i Intent) check() error {
	if i != "" && i != Restart && i != Remove {
		return fmt.Errorf("%w: intent %q is neither %s nor %s", ErrConfig, i, Restart, Remove)
	}
	return nil
}

// Option configures Join.
type Option func(*options) error

type options struct {
	config       Config
	name         string
	address      string
	release      string
	labels       map[string]string
	platform     string
	platformSaid bool // the platform was set, and must not be detected
	intent       Intent
	grace        time.Duration
	limits       map[Phase]time.Duration // of phases, if they were set
	drainMax     time.Duration
	barrierWait  time.Duration
	leaseTTL     time.Duration
	signals      <-chan os.Signal
	ownSignals   bool // use signals, and do not handle the signals of the process
	required     bool
	manualReady  bool
	unguarded    bool
	readyCheck   func(context.Context) error
	exitWhenLost bool
	noUndoFrom   Phase // "" for PhaseLocks
	dev          bool
	devAlone     bool // in development, and without an address: there may be no cluster
}

func collect(opts []Option) (options, error) {
	o := options{name: DefaultName(), intent: Restart, grace: GraceDefault, drainMax: DrainMaxDefault, leaseTTL: leaseTTLDefault,
		barrierWait: barrierWaitDefault, limits: map[Phase]time.Duration{}}
	for _, opt := range opts {
		if err := opt(&o); err != nil {
			return o, err
		}
	}
	if o.dev {
		o.develop()
	}
	return o, o.check()
}

// develop sets the defaults for development.
func (o *options) develop() {
	if _, set := o.limits[PhaseLameDuck]; !set {
		o.limits[PhaseLameDuck] = 0
	}
	if len(o.config.Addrs) == 0 {
		o.config.Addrs = []string{devAddr}
		o.devAlone = true
	}
}

// check finds settings that the cluster would refuse. If the cluster is down now, its refusal would come later, when
// nobody reads the log.
func (o *options) check() error {
	switch {
	case o.name == "" || len(o.name) > api.NameBytesMax:
		return fmt.Errorf("%w: the name has %d bytes, and must have 1 to %d", ErrConfig, len(o.name), api.NameBytesMax)
	case len(o.address) > api.AddressBytesMax:
		return fmt.Errorf("%w: the address has more than %d bytes", ErrConfig, api.AddressBytesMax)
	case len(o.release) > api.ReleaseBytesMax:
		return fmt.Errorf("%w: the release has %d bytes, and may have %d", ErrConfig, len(o.release), api.ReleaseBytesMax)
	case o.leaseTTL < leaseTTLMin || o.leaseTTL > leaseTTLMax:
		return fmt.Errorf("%w: the lease TTL is %v, and must be between %v and %v", ErrConfig, o.leaseTTL, leaseTTLMin, leaseTTLMax)
	case o.barrierWait <= 0:
		return fmt.Errorf("%w: BarrierWait is %v, and must be above 0", ErrConfig, o.barrierWait)
	case o.drainMax <= 0:
		return fmt.Errorf("%w: %s (option DrainMax) is %v, and must be above 0", ErrConfig, EnvDrainMax, o.drainMax)
	case o.platform != "" && o.platform != api.PlatformKubernetes:
		return fmt.Errorf("%w: platform %q is not known; leave it out", ErrConfig, o.platform)
	case o.noUndoFrom != "" && (o.noUndoFrom.rank() < PhaseReject.rank() || o.noUndoFrom.rank() > PhaseLocks.rank()):
		return fmt.Errorf("%w: NoUndoFrom needs a phase from %s to %s, not %q", ErrConfig, PhaseReject, PhaseLocks, o.noUndoFrom)
	case len(o.labels) > api.LabelsMax:
		return fmt.Errorf("%w: %d labels, and at most %d", ErrConfig, len(o.labels), api.LabelsMax)
	}
	for p, limit := range o.limits {
		if p.rank() < 0 && p != PhaseLeave {
			return fmt.Errorf("%w: phase %q has no limit that can be set", ErrConfig, p)
		}
		if limit < 0 {
			return fmt.Errorf("%w: the limit of phase %s is %v, and must not be below 0", ErrConfig, p, limit)
		}
	}
	for key, value := range o.labels {
		if key == "" || len(key) > api.LabelKeyMax || len(value) > api.LabelValueMax {
			return fmt.Errorf("%w: label %q: keys have 1 to %d bytes, values up to %d", ErrConfig, key, api.LabelKeyMax, api.LabelValueMax)
		}
	}
	return nil
}

// NoUndoFrom moves a drain's point of no return from PhaseLocks to the beginning of an earlier phase, PhaseReject at the
// earliest. Use it if a task of that phase ends something that cannot be started again.
func NoUndoFrom(p Phase) Option { return set(func(o *options) { o.noUndoFrom = p }) }

// Release names the release that the program is, such as a version or a commit, in up to 64 bytes. A rollout that names a release
// restarts only the instances that report another one.
func Release(name string) Option { return set(func(o *options) { o.release = name }) }

// DefaultName returns a name for an instance: the host's name with a random part. Containers of one image can have the
// same host name and process id.
func DefaultName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return cut(host, api.NameBytesMax-nameRandom-1) + "-" + strings.ToLower(rand.Text()[:nameRandom])
}

// nameRandom is the number of random characters of a name: 32 bits.
const nameRandom = 7

func set(change func(*options)) Option {
	return func(o *options) error {
		change(o)
		return nil
	}
}

// With sets the configuration of the client. If c has no addresses, the present ones stay.
func With(c Config) Option {
	return set(func(o *options) {
		if len(c.Addrs) == 0 {
			c.Addrs = o.config.Addrs
		}
		if c.Logger == nil {
			c.Logger = o.config.Logger
		}
		o.config = c
	})
}

// Addrs sets the addresses of some nodes of the cluster.
func Addrs(addrs ...string) Option { return set(func(o *options) { o.config.Addrs = addrs }) }

// Logger sets the logger of the instance. The default is slog.Default(). Use slog.DiscardHandler to log nothing.
func Logger(l *slog.Logger) Option { return set(func(o *options) { o.config.Logger = l }) }

// Name sets the name of the instance. Each process needs its own name: a second process with the same name is not
// registered while the first one runs. After a restart the process can use its name at once.
func Name(name string) Option { return set(func(o *options) { o.name = name }) }

// Address sets the host:port on which the instance serves. The cluster shows it to load balancers and people.
func Address(addr string) Option { return set(func(o *options) { o.address = addr }) }

// Labels sets labels for people and filters. At most 16; keys have up to 64 bytes, values up to 256.
func Labels(labels map[string]string) Option {
	return set(func(o *options) { o.labels = maps.Clone(labels) })
}

// Platform sets the platform that stops the instance: "kubernetes", or "" for any other. A pod that has received its
// signal gets no new traffic, so it does not wait for a grant. The option takes precedence over FromEnv.
func Platform(name string) Option {
	return set(func(o *options) { o.platform, o.platformSaid = name, true })
}

// Signals makes Run use the signals of a channel, for programs that handle signals themselves, and for tests. Join then
// does not handle the process's signals, and only Run and Shutdown end the instance. The channel may be nil, or closed
// after the last signal.
func Signals(from <-chan os.Signal) Option {
	return set(func(o *options) { o.signals, o.ownSignals = from, true })
}

// Grace sets the time from SIGTERM to the platform's SIGKILL. That is 10 s with Docker, 5 s with Nomad and 30 s with
// Kubernetes by default. Set a little less. All phases of a drain fit into the grace, and a longer one gives them more
// time.
func Grace(d time.Duration) Option { return set(func(o *options) { o.grace = d }) }

// LameDuck sets how long the instance serves after it has stopped being ready: at least two probe periods of its load
// balancer, or 0 without one.
func LameDuck(d time.Duration) Option { return PhaseLimit(PhaseLameDuck, d) }

// PhaseLimit sets the time of a phase, from lameduck to leave. Earlier phases cannot use up that time, and the phase
// ends when it is over, in every drain. By default a phase gets its share of the grace, and the time that earlier
// phases left.
func PhaseLimit(p Phase, d time.Duration) Option { return set(func(o *options) { o.limits[p] = d }) }

// DrainMax sets the time after which a drain without a deadline reports what it waits for, in the log and to the
// cluster. It does not end the drain: only an operator, a rollout's deadline or the platform does.
func DrainMax(d time.Duration) Option { return set(func(o *options) { o.drainMax = d }) }

// Dev sets defaults for development: the program stops at once, without a lame duck and without waiting for a grant.
// Without Addrs, it uses a cluster on this machine if there is one (quiesce-node -dev). If none runs at the start, locks
// and elections hold only within this process, and every fencing token is 1.
func Dev() Option { return set(func(o *options) { o.dev = true }) }

// LeaseTTL sets how long the cluster waits for a keepalive before it counts the instance as lost and releases its
// locks.
func LeaseTTL(d time.Duration) Option { return set(func(o *options) { o.leaseTTL = d }) }

// Removing declares that this instance will not be replaced after it stops.
func Removing() Option { return set(func(o *options) { o.intent = Remove }) }

// Required makes Join fail when the cluster cannot be reached or does not take the instance. By default the instance
// starts anyway and keeps trying.
func Required() Option { return set(func(o *options) { o.required = true }) }

// ManualReady makes the application call Ready. By default Run does so when all servers listen.
func ManualReady() Option { return set(func(o *options) { o.manualReady = true }) }

// Unguarded declares that the requests of this process do not pass through the App, which therefore cannot know whether
// writes are under way.
func Unguarded() Option { return set(func(o *options) { o.unguarded = true }) }
