package rediscache

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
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
func feedThrough(t *testing.T, prefix string, interfere func(client io.Writer, server io.Reader, first []byte) error) Feed {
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

func expectBurst(t *testing.T, feed Feed) {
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

// With I/O threads, Redis 8.8 can acknowledge a write, and reply on another connection, before it reports the key. Redis 8.0 did
// not do so in this test.
func TestFeed_PollHasEveryAcknowledgedWriteWithIOThreads(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	server := services.OwnRedis(t, "--io-threads", "4")
	target, err := open(Config{Name: "cache", Addr: proxy(t, server.Addr, forwardReportsLate)})
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	feed, err := target.BeginFeed(t.Context(), "page:")
	if err != nil {
		t.Fatal(err)
	}
	defer feed.Close()
	defer server.KeepBusy()()

	const writes = 100
	missed := 0
	for i := range writes {
		key := fmt.Sprint("page:", i)
		server.Do("SET", key, "x")
		if err := feed.Poll(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(feed.Reported(), key) {
			missed++
		}
	}
	if missed > 0 {
		t.Errorf("%d of %d polls lack a key that was written before, want none", missed, writes)
	}
}

// forwardReportsLate sends each report in a packet of its own, as a network may. go-redis reads on if a report comes with a reply.
func forwardReportsLate(client io.Writer, server io.Reader) error {
	lines := bufio.NewReader(server)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return err
		}
		if line[0] == '>' {
			time.Sleep(5 * time.Millisecond)
		}
		if _, err := client.Write(line); err != nil {
			return err
		}
	}
}
