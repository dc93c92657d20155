package claim

import (
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Ages of a claim, since it was last renewed.
const (
	renewEvery = 5 * time.Second

	// A claim of the same table counts as the cache's own former one after this time.
	replacedAfter = 2*renewEvery + 2*time.Second
	// A cache that is at work stops for a claim that is younger than this.
	activeFor = 30 * time.Second
	// A cache is not added on keys whose claim is younger than this. An older one only causes a warning.
	livingFor = 5 * time.Minute
	// An older one is removed.
	keptFor = 7 * 24 * time.Hour
)

// Claim describes the keys that a cache uses. It is stored in Redis, so its fields must keep their meaning.
type Claim struct {
	Cluster string `json:"cluster"`
	Cache   string `json:"cache"`
	Table   string `json:"table"`  // with its database
	Server  string `json:"server"` // identifies the MySQL server of the table; empty until the leader has seen it

	Keys    []mapping.KeySpace `json:"keys"`
	Writes  bool               `json:"writes,omitempty"`  // otherwise it only removes keys
	Since   int64              `json:"since"`             // Unix milliseconds, by the clock of Redis
	Stopped bool               `json:"stopped,omitempty"` // because of a rival
	Origin  string             `json:"origin,omitempty"`  // the cluster from whose backup it comes, and to which it gives way
}

// Other is the claim of another owner.
type Other struct {
	Claim
	Age time.Duration // since it was renewed

	owner string
}

// Living reports whether the claim's cluster has renewed it lately.
func (o Other) Living() bool { return o.Age < livingFor }

// String names the cache for people.
func (c Claim) String() string {
	return fmt.Sprintf("cache %s (table %s) of cluster %s", c.Cache, c.Table, c.Cluster)
}

// sharesKeysWith reports whether two different caches can have a key in common.
func (c Claim) sharesKeysWith(other Claim) bool {
	if c.Cluster == other.Cluster && c.Cache == other.Cache {
		return false
	}
	return slices.ContainsFunc(c.Keys, func(own mapping.KeySpace) bool { return slices.ContainsFunc(other.Keys, own.Meets) })
}

func (c Claim) rivals(other Claim) bool {
	writes := c.Writes || other.Writes
	return writes && c.sharesKeysWith(other)
}

func (c Claim) has(key string) bool {
	return slices.ContainsFunc(c.Keys, func(space mapping.KeySpace) bool { return space.Has(key) })
}

// isTwinOf reports whether two claims are for a cache with the same name and a table with the same name.
func (c Claim) isTwinOf(other Claim) bool { return c.Cache == other.Cache && c.Table == other.Table }

// replaces reports whether the other claim is the one that the cache had before its cluster was restored or recovered.
func (c Claim) replaces(other Other) bool {
	mayBeSameServer := c.Server == other.Server || c.Server == "" || other.Server == ""
	return !c.Stopped && c.isTwinOf(other.Claim) && mayBeSameServer && other.Age > replacedAfter
}

// precedes reports whether the claim was made before the other one. Both sides get the same order.
func (c Claim) precedes(other Claim) bool {
	if c.Origin == other.Cluster || other.Origin == c.Cluster {
		return other.Origin == c.Cluster
	}
	if c.Since != other.Since {
		return c.Since < other.Since
	}
	return c.String() < other.String()
}
