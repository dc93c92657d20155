package rediscache

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"
)

const (
	burstKeys   = 500
	reportStart = 100                    // bytes of a report that arrive at once
	reportDelay = 200 * time.Millisecond // after which the rest follows
)

// burst writes many keys, which Redis names in one report.
func burst(t *testing.T, prefix string) error {
	const script = "for i = 1, ARGV[2] do redis.call('SET', ARGV[1] .. i, 'x') end return 1"
	return shared.control.Eval(t.Context(), script, nil, prefix, burstKeys).Err()
}

// feedThrough returns a feed on a real Redis. The first bytes that Redis sends once the feed has begun are given to interfere,
// instead of being forwarded.
func feedThrough(t *testing.T, prefix string, interfere func(client io.Writer, server io.Reader, first []byte) error) *Feed {
	t.Helper()
	shared.ensure(t)
	var begun atomic.Bool
	address := proxy(t, shared.addr, func(client io.Writer, server io.Reader) error {
		buffer := make([]byte, reportStart)
		for {
			n, err := server.Read(buffer)
			if err != nil {
				return err
			}
			if begun.Swap(false) {
				err = interfere(client, server, buffer[:n])
			} else {
				_, err = client.Write(buffer[:n])
			}
			if err != nil {
				return err
			}
		}
	})
	target := openTarget(t, shared, func(config *Config) { config.Addr = address })
	feed, err := target.BeginFeed(t.Context(), prefix)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(feed.Close)
	begun.Store(true)
	return feed
}

func expectBurst(t *testing.T, feed *Feed) {
	t.Helper()
	for range 2 {
		if err := feed.Poll(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if names := feed.Reported(); len(names) != burstKeys {
		t.Errorf("%d names were reported, want %d", len(names), burstKeys)
	}
}

func TestFeed_WaitsForASlowReportBeforeACall(t *testing.T) {
	t.Parallel()
	prefix := keyOf(t, "")
	started := make(chan struct{})
	feed := feedThrough(t, prefix, func(client io.Writer, _ io.Reader, report []byte) error {
		_, err := client.Write(report)
		close(started)
		time.Sleep(reportDelay)
		return err
	})
	if err := burst(t, prefix); err != nil {
		t.Fatal(err)
	}
	<-started
	expectBurst(t, feed)
}

func TestFeed_WaitsForASlowReportAfterAReply(t *testing.T) {
	t.Parallel()
	prefix := keyOf(t, "")
	feed := feedThrough(t, prefix, func(client io.Writer, server io.Reader, reply []byte) error {
		if err := burst(t, prefix); err != nil {
			return err
		}
		report := make([]byte, reportStart)
		if _, err := io.ReadFull(server, report); err != nil {
			return err
		}
		_, err := client.Write(append(reply, report...))
		time.Sleep(reportDelay)
		return err
	})
	expectBurst(t, feed)
}

func TestFeed_GivesUpOnAReportThatNeverEnds(t *testing.T) {
	t.Parallel()
	prefix := keyOf(t, "")
	feed := feedThrough(t, prefix, func(client io.Writer, _ io.Reader, report []byte) error {
		_, err := client.Write(report)
		<-t.Context().Done()
		return err
	})
	if err := burst(t, prefix); err != nil {
		t.Fatal(err)
	}
	if err := feed.Poll(t.Context()); !errors.Is(err, ErrUnreachable) {
		t.Errorf("Poll: %v, want %v", err, ErrUnreachable)
	}
}
