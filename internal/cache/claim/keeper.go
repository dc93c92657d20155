package claim

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

const (
	stepEvery = time.Second

	// takeOverWithin is how long after the request for it a cache may appear and take its keys over.
	takeOverWithin = 30 * time.Second
)

var (
	errBusy      = fmt.Errorf("%w: other clusters keep changing its claims", rediscache.ErrSnooze)
	errNotLooked = fmt.Errorf("%w: this leader has not read its claims yet", rediscache.ErrSnooze)
)

// Keeper is the leader's task that keeps the claims of the cluster's caches.
type Keeper struct {
	Log      leader.Log
	Logger   *slog.Logger
	Mappings *mapping.Cache
	Sources  map[string]*mysql.Source
	Shards   *shard.Reader
	Targets  map[string]rediscache.Target

	views     sync.Map // target -> *view, once this term has looked at it
	takeOvers sync.Map // cache -> time.Time of the request

	registers coalesce.Group[register] // by target, for Rivals
}

// view is the result of the last look at one target. It does not change.
type view struct {
	isRead bool // Redis has answered a look of this term

	denied bool
	rivals map[string]observe.Claim // by cache
	own    []Claim
	others []Claim // that are living, and have not stopped
}

// Name is the task's name in logs.
func (k *Keeper) Name() string { return "claims" }

// Run keeps the claims until ctx ends, and then returns nil. They stay in Redis for the next leader.
func (k *Keeper) Run(ctx context.Context) error {
	defer k.views.Clear()
	var watches sync.WaitGroup
	for name := range k.Targets {
		watches.Go(func() {
			changed, stop := k.Log.Watch("mappings", "")
			defer stop()
			leader.Every(ctx, stepEvery, changed, k.newWatch(name).step)
		})
	}
	<-ctx.Done() // a node may have no target
	watches.Wait()
	return nil
}

func (k *Keeper) publish(target string, v *view) { k.views.Store(target, v) }

// viewOf returns nil if this term has not looked at the target yet.
func (k *Keeper) viewOf(target string) *view {
	found, _ := k.views.Load(target)
	v, _ := found.(*view)
	return v
}

// HasRead reports whether this term has read the claims of a target, or has found that it may not.
func (k *Keeper) HasRead(target string) bool {
	v := k.viewOf(target)
	return v != nil && v.isRead
}

// Holds reports whether the events of a cache must wait: because it has stopped, or because that is not known yet.
func (k *Keeper) Holds(m fsm.Mapping) bool {
	v := k.viewOf(m.Target)
	if v == nil {
		return k.Targets[m.Target] != nil
	}
	return v.rivals[m.Name].Stopped || m.Claim.Holds()
}

// Rival returns the cache that wants the same keys as a given one. unseen means that the account may not read the claims.
func (k *Keeper) Rival(m fsm.Mapping) (rival observe.Claim, unseen bool) {
	if v := k.viewOf(m.Target); v != nil {
		rival = v.rivals[m.Name]
		unseen = v.denied
	}
	if m.Claim.Holds() && !rival.Stopped { // this term has not looked yet
		rival = observe.Claim{Rival: m.Claim.Rival, Stopped: true, Restored: m.Claim.Idle}
	}
	return rival, unseen
}

// Rivals reads the claims with which a new or changed cache would conflict. It returns none if the account may not read them.
func (k *Keeper) Rivals(ctx context.Context, name string, rule *mapping.Mapping) (rivals []Other, err error) {
	spec := rule.Spec()
	read, err := k.registers.ForRequest(ctx, spec.Target, func(ctx context.Context) (register, error) {
		return readRegister(ctx, k.Targets[spec.Target], register{})
	})
	if errors.Is(err, rediscache.ErrDenied) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	c := k.claimOf(name, rule, "")
	for _, other := range read.others(k.owner(spec.Target)) {
		if !other.Stopped && c.rivals(other.Claim) {
			rivals = append(rivals, other)
		}
	}
	if len(rivals) == 0 {
		return nil, nil
	}

	position, err := k.Sources[spec.Source].Position(ctx)
	if err != nil {
		return rivals, nil // no claim counts as its own former one
	}
	c.Server = serverOf(position.Life)
	return slices.DeleteFunc(rivals, c.replaces), nil
}

// TakeOver makes the claim of a cache prevail over all present rivals. The cache may be declared a moment later.
func (k *Keeper) TakeOver(name string) { k.takeOvers.Store(name, time.Now()) }

func (k *Keeper) awaitsTakeOver(claims []Claim) bool {
	return slices.ContainsFunc(claims, func(c Claim) bool { return k.takesOver(c.Cache) })
}

// takesOver reports whether a cache was lately asked to take its keys over.
func (k *Keeper) takesOver(name string) bool {
	asked, found := k.takeOvers.Load(name)
	if found && time.Since(asked.(time.Time)) > takeOverWithin {
		k.takeOvers.Delete(name)
		return false
	}
	return found
}

func (k *Keeper) owner(target string) string { return k.Log.ClusterID() + "/" + target }

// wanted returns the claims that the caches of a target should have, and the records of these caches.
func (k *Keeper) wanted(target string) (claims []Claim, byName map[string]fsm.Mapping) {
	var records []fsm.Mapping
	lives := map[string]string{}
	k.Log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if m.Target == target {
				records = append(records, m)
				life, _ := s.Server(fsm.ServerSource, m.Source+"/life") // as package failover stores it
				lives[m.Source] = life.Identity
			}
			return true
		})
	})

	byName = map[string]fsm.Mapping{}
	for _, m := range records {
		rule, err := k.Mappings.Compile(m.Name, m.Revision, m.Spec, m.Columns)
		if err == nil && k.Sources[m.Source] != nil { // otherwise this node writes none of its keys
			claims = append(claims, k.claimOf(m.Name, rule, lives[m.Source]))
			byName[m.Name] = m
		}
	}
	return claims, byName
}

func (k *Keeper) claimOf(name string, rule *mapping.Mapping, life string) Claim {
	spec := rule.Spec()
	table := mapping.TableName{Database: k.Sources[spec.Source].In(spec.Database).Database(), Table: spec.Table}
	return Claim{Cluster: k.Log.ClusterID(), Cache: name, Table: table.String(), Server: serverOf(life), Keys: rule.KeySpaces(),
		Writes: rule.NeedsRow()}
}

// serverOf returns a digest of a [mysql.Position].Life without the time of the server's start.
func serverOf(life string) string {
	if life == "" {
		return ""
	}
	if place := path.Dir(life); place != "." { // that of a Galera cluster has no such time
		life = place
	}
	sum := sha256.Sum256([]byte(life))
	return fmt.Sprintf("%x", sum[:8])
}
