package devcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/internal/node"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const size = 3

// Options configure a cluster.
type Options struct {
	Port     int    // of the first node's API; the others have the next ports. 0: any free ones
	MySQL    string // DSN of source main; optional
	Triggers bool   // follow tables by triggers, and do not read the binary log
	Redis    string // address of target cache; optional
	Version  string
	LogLevel string
	Log      io.Writer
	Fatal    func(error) // ends the process
}

// Cluster is three nodes that are open.
type Cluster struct {
	Addrs []string // of their APIs
	ends  []chan error
	stop  context.CancelFunc
}

// Start opens and runs the nodes. Call [Cluster.Stop] afterwards.
func Start(o Options) (*Cluster, error) {
	configs, err := o.configs()
	if err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(context.Background())
	c := &Cluster{stop: stop}
	for _, cfg := range configs {
		n, err := node.Open(cfg, o.Version, node.NewLogger(cfg, o.Log), o.Fatal)
		if err != nil {
			return nil, errors.Join(err, c.Stop())
		}

		end := make(chan error, 1)
		c.Addrs, c.ends = append(c.Addrs, n.HTTPAddr()), append(c.ends, end)
		go func() { end <- n.Run(ctx) }()
	}
	return c, nil
}

func (o Options) configs() ([]config.Config, error) {
	addrs, err := o.addresses()
	if err != nil {
		return nil, err
	}

	var peers []config.Peer
	for i := range size {
		peers = append(peers, config.Peer{ID: fmt.Sprint("n", i+1), PeerAddr: addrs[size+i]})
	}

	configs := make([]config.Config, size)
	for i, p := range peers {
		c := config.DevDefaults()
		c.NodeID, c.HTTPAddr, c.PeerAddr, c.Expect, c.LogLevel = p.ID, addrs[i], p.PeerAddr, peers, o.LogLevel
		c.ElectionTimeout, c.QuorumWait = time.Second, 0 // a laptop is busy with other things, and all nodes stop together

		if o.MySQL != "" {
			source := config.SourceConfig{DSN: o.MySQL, Outbox: config.OutboxConfig{DSN: o.MySQL}}
			if !o.Triggers {
				source.Binlog.DSN = o.MySQL
			}
			c.Sources = map[string]config.SourceConfig{"main": source}
		}
		if o.Redis != "" {
			target, _, _ := config.TargetConfig{Addr: o.Redis}.Resolved() // Validate reports an error
			c.Targets = map[string]config.TargetConfig{"cache": target}
		}

		if err := c.Validate(); err != nil {
			return nil, err
		}
		configs[i] = c
	}
	return configs, nil
}

// addresses returns free addresses for the APIs, and then for the peers. All are held until the last one is found, so
// that they differ.
func (o Options) addresses() ([]string, error) {
	var addrs []string
	for i := range 2 * size {
		port := 0
		if o.Port != 0 && i < size {
			port = o.Port + i
		}

		l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err != nil {
			return nil, config.UsageError{Err: fmt.Errorf("%w: end what uses the port, or choose another with --port", err)}
		}
		defer l.Close()
		addrs = append(addrs, l.Addr().String())
	}
	return addrs, nil
}

// Ready returns when all nodes are ready, or with the reason why ctx ended.
func (c *Cluster) Ready(ctx context.Context) error {
	direct := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for _, addr := range c.Addrs {
		for {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/readyz", nil)
			if err != nil {
				return err
			}
			if answer, err := direct.Do(request); err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK {
				break
			}
			if pause.For(ctx, 50*time.Millisecond) != nil {
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

// Stop ends the nodes. Their state is lost.
func (c *Cluster) Stop() error {
	c.stop()
	var errs []error
	for _, end := range c.ends {
		errs = append(errs, <-end)
	}
	return errors.Join(errs...)
}
