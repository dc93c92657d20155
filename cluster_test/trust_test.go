package cluster_test

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
	"github.com/quiescehq/quiesce/transport"
)

const (
	keysWithin      = harness.ReadyWithin // nodes and programs read their files every 3 s
	settingInsecure = "insecure"
)

func TestTrust_RunningClusterGetsAKeyInTwoRollingRestarts(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	open := harness.Start(t, harness.Options{Open: true})
	before := startLoad(t, open)

	key := clusterkey.New()
	restartEach(t, open, func(n *harness.Node) { n.SetKeys(key); n.Settings[settingInsecure] = "true" })
	before.awaitMore(acksMin)
	keyed := open.By(harness.Administrator(t, key))
	after := startLoad(t, keyed) // from here on, some clients have a token and others do not
	before.awaitMore(acksMin)
	before.end()

	restartEach(t, keyed, func(n *harness.Node) { delete(n.Settings, settingInsecure) })
	after.awaitMore(acksMin)
	after.end()
	after.check()
	before.c = keyed
	before.check()
	keyed.AwaitSameState()
	for _, n := range open.Nodes {
		if answer, err := open.Send(t.Context(), n, harness.Request{Method: http.MethodGet, Path: "/v1/locks"}); err == nil && answer.Status != http.StatusBadRequest {
			t.Errorf("%s answers somebody without TLS and token: %d %s", n.ID, answer.Status, answer.Body)
		}
	}
}

// restartEach stops, changes and starts the nodes, one after the other.
func restartEach(t *testing.T, c *harness.Cluster, change func(*harness.Node)) {
	t.Helper()
	for _, n := range c.Nodes {
		n.Term()
		if code := n.Wait(); code != 0 {
			t.Errorf("%s exits with %d", n.ID, code)
		}
		change(n)
		n.Start()
		c.AwaitReady(n)
		c.AwaitWhole()
	}
}

func TestTrust_ClusterKeyIsReplacedUnderLoad(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	former, next := c.Key(), clusterkey.New()
	app := newAccessToken(t, c, former)
	load := startLoad(t, c.By(app.source))

	setKeys(t, c, former, next)
	app.renew(c, next)
	load.awaitMore(acksMin)
	renewed := c.By(harness.Administrator(t, next))
	restartEach(t, renewed, func(n *harness.Node) { n.SetKeys(next) }) // every connection is new, and uses the key that both nodes have
	load.awaitMore(acksMin)
	load.end()
	load.check()
	renewed.AwaitSameState()
	for _, n := range c.Nodes {
		if answer, err := c.Send(t.Context(), n, harness.Request{Method: http.MethodGet, Path: "/v1/locks"}); err == nil {
			t.Errorf("%s still has the former key: %d %s", n.ID, answer.Status, answer.Body)
		}
	}
}

// setKeys writes the key file of each node, in random order, and waits until each node has read it.
func setKeys(t *testing.T, c *harness.Cluster, keys ...string) {
	t.Helper()
	ring, err := clusterkey.ParseRing([]byte(strings.Join(keys, "\n")), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range mathrand.Perm(len(c.Nodes)) {
		n := c.Nodes[i]
		n.SetKeys(keys...)
		n.AwaitOutput(fmt.Sprint(ring.Short()), keysWithin)
	}
}

func TestTrust_RenewedTokenLosesNothingAndARevokedOneChangesNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	app := newAccessToken(t, c, c.Key())
	load := startLoad(t, c.By(app.source))
	first := app.source.Token()
	app.renew(c, c.Key())
	load.awaitMore(acksMin)
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/tokens/" + app.name + "/end-secret"}, nil)
	load.awaitMore(acksMin)
	if failed := load.failed(); len(failed) > 0 {
		t.Errorf("%d requests failed while the token was renewed, such as: %v", len(failed), failed[0])
	}
	refuses(t, c.By(token.Fixed(first)), http.StatusUnauthorized)

	c.Must(harness.Request{Method: http.MethodDelete, Path: "/v1/tokens/" + app.name}, nil)
	held := len(locksUnder(c, load.prefix))
	failures := len(load.failed())
	harness.Eventually(t, loadRetry, "refusals", func() error {
		if got := len(load.failed()) - failures; got < acksMin {
			return fmt.Errorf("%d of %d", got, acksMin)
		}
		return nil
	})
	load.stop()
	load.joined.Wait()
	if now := len(locksUnder(c, load.prefix)); now != held {
		t.Errorf("a revoked token took %d locks", now-held)
	}
	refuses(t, c.By(app.source), http.StatusUnauthorized)
	load.c = c
	load.check()
}

// refuses fails the test unless every node refuses the caller with this status.
func refuses(t *testing.T, c *harness.Cluster, status int) {
	t.Helper()
	for _, n := range c.Nodes {
		answer, err := c.Send(t.Context(), n, harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Limit: harness.ReadyWithin, Body: api.OpenSession{TTLMs: 10_000}})
		if err != nil || answer.Status != status {
			t.Errorf("%s answers %d %s, %v", n.ID, answer.Status, answer.Body, err)
		}
	}
}

// accessToken is the access token of an application, in a file that the application reads.
type accessToken struct {
	t          *testing.T
	name, path string
	source     *token.Source
}

func newAccessToken(t *testing.T, c *harness.Cluster, key string) *accessToken {
	t.Helper()
	a := &accessToken{t: t, name: "shop", path: filepath.Join(t.TempDir(), "token")}
	fresh := a.draw(key)
	hash := fresh.Hash()
	var made api.TokenVersion
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/tokens", Body: api.NewToken{Name: a.name, Rights: []string{"use:*"}, Hash: hex.EncodeToString(hash[:])}}, &made)
	a.write(made, fresh)
	var err error
	if a.source, err = token.File(a.path); err != nil {
		t.Fatal(err)
	}
	return a
}

// draw returns a token with a new secret and the pin of a key.
func (a *accessToken) draw(key string) (fresh token.Token) {
	a.t.Helper()
	fresh, err := harness.NewSecret(key)
	if err != nil {
		a.t.Fatal(err)
	}
	return fresh
}

func (a *accessToken) write(made api.TokenVersion, fresh token.Token) {
	a.t.Helper()
	var err error
	if fresh.ID, err = strconv.ParseUint(made.ID, 36, 64); err == nil {
		err = os.WriteFile(a.path, []byte(fresh.String()), 0o600)
	}
	if err != nil {
		a.t.Fatal(err)
	}
}

// renew adds a secret, with the pin of a key, and waits until the application has read it.
func (a *accessToken) renew(c *harness.Cluster, key string) {
	a.t.Helper()
	fresh := a.draw(key)
	hash := fresh.Hash()
	var made api.TokenVersion
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/tokens/" + a.name + "/renew", Body: api.RenewToken{Hash: hex.EncodeToString(hash[:])}}, &made)
	a.write(made, fresh)
	harness.Eventually(a.t, keysWithin, "the application to read its token", func() error {
		if a.source.Token().Secret != fresh.Secret {
			return fmt.Errorf("it has the former one")
		}
		return nil
	})
}

// A stranger has everything that a member has, except the key: its name, its cluster, its addresses, and the protocol.
func TestTrust_StrangerOnThePeerPortIsNobody(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Settings: map[string]string{"log_level": "error", "election_timeout": "5s"}})
	status := c.AwaitWhole()
	leader := c.Leader()
	load := startLoad(t, c)
	for name, key := range map[string]string{"without a key": "", "with another key": clusterkey.New()} {
		if vote, call := intrude(t, c, status, leader, key); vote == nil || !errors.Is(call, transport.ErrNotSent) {
			t.Errorf("a stranger %s asks for a vote: %v; for the node's term: %v", name, vote, call)
		}
	}

	crowd := crowdOn(t, leader.PeerAddr)
	absent := c.Others(leader)[0]
	absent.Term()
	absent.Wait()
	absent.Start()
	c.AwaitReady(absent)
	c.AwaitWhole()
	load.awaitMore(acksMin)
	if crowd() < crowdMin {
		t.Error("the crowd was none")
	}
	load.end()
	load.check()
	if now := c.AwaitWhole(); now.Term != status.Term || now.Leader != status.Leader || len(now.Nodes) != len(status.Nodes) {
		t.Errorf("leader %s in term %d and %d nodes became %s in %d, %d", status.Leader, status.Term, len(status.Nodes), now.Leader, now.Term, len(now.Nodes))
	}

	newcomer := c.Add("n4")
	newcomer.SetKeys(clusterkey.New())
	newcomer.Settings["log_level"] = "warn"
	newcomer.Start()
	newcomer.AwaitOutput("copy the file to every node", keysWithin)

	if vote, call := intrude(t, c, status, leader, c.Key()); vote != nil || errors.Is(call, transport.ErrNotSent) { // control: with the key, the same requests get answers
		t.Errorf("who has the key asks for a vote: %v; for the node's term: %v", vote, call)
	}
}

// intrude acts as a member that has this key. It requests a vote in a much later term, and calls the node for its term.
// It returns the errors of both.
func intrude(t *testing.T, c *harness.Cluster, status api.Cluster, to *harness.Node, key string) (vote, call error) {
	t.Helper()
	member := c.Others(to)[0]
	dialer := clusterkey.Dialer{}
	if key != "" {
		ring, err := clusterkey.ParseRing([]byte(key), nil)
		if err != nil {
			t.Fatal(err)
		}
		dialer.Ring = func() clusterkey.Ring { return ring }
	}
	stranger, err := transport.Listen(transport.Config{Addr: "127.0.0.1:0", Self: transport.Identity{NodeID: member.ID, Incarnation: "stranger"},
		ClusterID: func() string { return status.ID }, Member: transport.Stationary{}, Dial: dialer.Connect, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stranger.Close() }()
	request := raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(member.ID), Addr: []byte(member.PeerAddr)},
		Term: status.Term + 10, LastLogIndex: 1 << 40, LastLogTerm: status.Term + 9, LeadershipTransfer: true}
	vote = stranger.Raft().RequestVote(raft.ServerID(to.ID), raft.ServerAddress(to.PeerAddr), &request, &raft.RequestVoteResponse{})
	_, call = stranger.Call(t.Context(), to.PeerAddr, to.ID, 1, nil)
	return vote, call
}

const (
	crowdSize = 400 // more connections than a node keeps
	crowdMin  = 5 * crowdSize
)

// crowdOn keeps a port full of connections that begin a handshake, or send nothing, and then wait. The returned
// function ends them, and returns how many there were.
func crowdOn(t *testing.T, addr string) func() int {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var joined sync.WaitGroup
	var count atomic.Int64
	for i := range crowdSize {
		joined.Go(func() {
			for ctx.Err() == nil {
				conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
				if err != nil {
					continue
				}
				count.Add(1)
				stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
				if i%2 == 0 {
					_, _ = conn.Write([]byte{0x16, 3, 1, 2, 0}) // header of a TLS record without its body
				}
				_, _ = io.Copy(io.Discard, conn) // until the node closes it
				stop()
				_ = conn.Close()
			}
		})
	}
	end := func() int { cancel(); joined.Wait(); return int(count.Load()) }
	t.Cleanup(func() { end() })
	return end
}
