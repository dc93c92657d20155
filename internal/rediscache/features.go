package rediscache

import (
	"context"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// These are the parts of a [Target] that tasks can do without, and that their tests replace.

// Deliverable is a target in which deliveries write in epochs, and spare right values.
type Deliverable interface {
	BeginInEpoch(ctx context.Context, keys []string, lastToken uint64) (*Batch, error)
	Read(ctx context.Context, requests []KeyRequest) ([]mapping.Actual, error)
}

// Measurable is a target that says how much memory it has left.
type Measurable interface {
	Identity(ctx context.Context) (Identity, error)
}

// Watchable is a target that keeps markers, and can check where its address leads.
type Watchable interface {
	Markers(ctx context.Context, cluster string, keys []string) ([]Marker, error)
	SwapMarker(ctx context.Context, id Identity, m Marker, value string) (bool, error)
	MarkerGrant() []string
	FollowAddress(ctx context.Context) error
}
