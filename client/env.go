package client

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// Environment variables that FromEnv reads. Durations are such as 25s.
const (
	EnvAddrs    = "QUIESCE_ADDRS"     // addresses of nodes, separated by commas or spaces
	EnvInstance = "QUIESCE_INSTANCE"  // name of the instance; the host's name with a random part by default
	EnvGrace    = "QUIESCE_GRACE"     // time from SIGTERM to the platform's SIGKILL
	EnvLameDuck = "QUIESCE_LAME_DUCK" // time to serve on after the instance stopped being ready; may be 0
	EnvLimit    = "QUIESCE_LIMIT_"    // followed by the name of another phase, such as QUIESCE_LIMIT_REJECT: see PhaseLimit
	EnvDrainMax = "QUIESCE_DRAIN_MAX" // time after which a drain without a deadline logs what it waits for
	EnvDev      = "QUIESCE_DEV"       // 1: the program is being developed, see Dev
	EnvLeaseTTL = "QUIESCE_LEASE_TTL" // time without a keepalive after which the cluster counts the instance as lost
	EnvPlatform = "QUIESCE_PLATFORM"  // kubernetes or none; by default kubernetes where KUBERNETES_SERVICE_HOST is set
	EnvIntent   = "QUIESCE_INTENT"    // restart or remove
	EnvRelease  = "QUIESCE_RELEASE"   // the release that the program is, see Release

	EnvExitWhenLost = "QUIESCE_EXIT_WHEN_LOST" // 1: the instance ends when its lease has ended, see ExitWhenLost
)

// envKubernetes is set by Kubernetes in every container.
const envKubernetes = "KUBERNETES_SERVICE_HOST"

// platformNone is the value of QUIESCE_PLATFORM for a platform without special behaviour.
const platformNone = "none"

// FromEnv reads the variables above. A variable that is not set changes nothing. Kubernetes is detected unless
// QUIESCE_PLATFORM or [Platform] is set.
func FromEnv() Option {
	return func(o *options) error {
		if addrs := os.Getenv(EnvAddrs); addrs != "" {
			o.config.Addrs = strings.Fields(strings.ReplaceAll(addrs, ",", " "))
		}
		if name := os.Getenv(EnvInstance); name != "" {
			o.name = name
		}
		if release := os.Getenv(EnvRelease); release != "" {
			o.release = release
		}
		if err := o.timesFromEnv(); err != nil {
			return err
		}
		if err := errors.Join(switchFromEnv(EnvDev, &o.dev), switchFromEnv(EnvExitWhenLost, &o.exitWhenLost)); err != nil {
			return err
		}
		if intent := Intent(os.Getenv(EnvIntent)); intent != "" {
			if err := intent.check(); err != nil {
				return fmt.Errorf("%s: %w", EnvIntent, err)
			}
			o.intent = intent
		}
		return o.platformFromEnv()
	}
}

func (o *options) timesFromEnv() error {
	for _, v := range []struct {
		name string
		to   *time.Duration
	}{{EnvGrace, &o.grace}, {EnvDrainMax, &o.drainMax}, {EnvLeaseTTL, &o.leaseTTL}} {
		if err := durationFromEnv(v.name, v.to); err != nil {
			return err
		}
		if *v.to <= 0 {
			return fmt.Errorf("%w: %s: %v is not above 0", ErrConfig, v.name, *v.to)
		}
	}
	for _, p := range api.PhaseDefaults {
		phase, limit := Phase(p.Phase), time.Duration(-1)
		if err := durationFromEnv(envOf(phase), &limit); err != nil {
			return err
		}
		if limit >= 0 {
			o.limits[phase] = limit
		}
	}
	return nil
}

// envOf returns the variable that sets the limit of a phase.
func envOf(p Phase) string {
	if p == PhaseLameDuck {
		return EnvLameDuck
	}
	return EnvLimit + strings.ToUpper(string(p))
}

func switchFromEnv(name string, to *bool) (err error) {
	text := os.Getenv(name)
	if text == "" {
		return nil
	}
	if *to, err = strconv.ParseBool(text); err != nil {
		return fmt.Errorf("%w: %s: %q is neither 1 nor 0", ErrConfig, name, text)
	}
	return nil
}

func durationFromEnv(name string, to *time.Duration) error {
	text := os.Getenv(name)
	if text == "" {
		return nil
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrConfig, name, err)
	}
	if d < 0 {
		return fmt.Errorf("%w: %s: %v is below 0", ErrConfig, name, d)
	}
	*to = d
	return nil
}

func (o *options) platformFromEnv() error {
	switch platform := os.Getenv(EnvPlatform); platform {
	case api.PlatformKubernetes:
		o.platform, o.platformSaid = platform, true
	case platformNone:
		o.platform, o.platformSaid = "", true
	case "":
		if !o.platformSaid && os.Getenv(envKubernetes) != "" {
			o.platform = api.PlatformKubernetes
		}
	default:
		return fmt.Errorf("%w: %s: %q is neither %s nor %s", ErrConfig, EnvPlatform, platform, api.PlatformKubernetes, platformNone)
	}
	return nil
}
