package rediscache

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

// After a planned failover, the former primary accepts writes for several seconds, so no error tells of the change. Applications learn of
// it from the sentinels' announcements. A target that only polled would meanwhile invalidate keys on a server that nobody reads.

// failoverChannels has the announcements after which a sentinel names another primary.
var failoverChannels = []string{"+failover-state-reconf-slaves", "+switch-master"}

// subscribeToSentinels follows the announcements of each sentinel until the fleet is closed.
func (f *fleet) subscribeToSentinels() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}

	for _, sentinel := range f.sentinels {
		f.subscriptions.Go(func() {
			f.followAnnouncements(sentinel)
			for pause.For(f.life, sentinelAge) == nil {
				f.followAnnouncements(sentinel)
			}
		})
	}
}

// followAnnouncements discards the layout at each announcement. It returns when the subscription is refused or breaks.
func (f *fleet) followAnnouncements(sentinel *redis.SentinelClient) {
	connecting, cancel := context.WithTimeout(f.life, sentinelTimeout)
	defer cancel()
	subscription := sentinel.Subscribe(connecting)
	defer subscription.Close()
	if subscription.Subscribe(connecting, failoverChannels...) != nil {
		return
	}

	stop := context.AfterFunc(f.life, func() { _ = subscription.Close() })
	defer stop()
	for {
		if _, err := subscription.ReceiveMessage(f.life); err != nil {
			return
		}

		f.asking <- struct{}{} // a running question may still bring the former primary
		f.current.Store(nil)
		<-f.asking
	}
}
