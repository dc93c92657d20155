package node

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/quiescehq/quiesce/internal/reach"
)

// ping asks a source or target of the configuration in force for a sign of life.
func (p *present) ping(ctx context.Context, server reach.Server) error {
	w := p.use()
	defer w.done()
	if source := w.servers.sources[server.Name]; source != nil && server.Kind == reach.Source {
		return source.Ping(ctx)
	}
	if target := w.servers.targets[server.Name]; target != nil && server.Kind == reach.Target {
		_, err := target.Identity(ctx)
		return err
	}
	return fmt.Errorf("this node has no %s %s", server.Kind, server.Name)
}

// countingListener counts the connections that it accepts.
type countingListener struct {
	net.Listener
	accepted *atomic.Uint64
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Add(1)
	}
	return conn, err
}
