package system

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	members = 3
	askMax  = 2 * time.Second
)

// Etcd is a cluster of three members.
type Etcd struct {
	Endpoints []string
	PIDs      []int
}

// StartEtcd starts the members and waits until there is a leader. Secure is with TLS between all, by certificates that each member makes for
// itself.
func StartEtcd(t harness.T, secure bool) *Etcd {
	t.Helper()
	scheme := "http://"
	if secure {
		scheme = "https://"
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var peers, cluster []string
	for i := range members {
		peers = append(peers, scheme+harness.FreeAddr(t))
		cluster = append(cluster, fmt.Sprintf("e%d=%s", i+1, peers[i]))
	}
	e, dir := &Etcd{}, t.TempDir()
	for i, peer := range peers {
		name := fmt.Sprintf("e%d", i+1)
		member := EtcdMember{Name: name, Dir: filepath.Join(dir, name), Client: scheme + harness.FreeAddr(t), Peer: peer, Cluster: strings.Join(cluster, ",")}
		p := harness.Exec(t, self, filepath.Join(dir, name+".log"), nil, append([]string{EtcdCommand}, member.args()...)...)
		e.Endpoints, e.PIDs = append(e.Endpoints, member.Client), append(e.PIDs, p.PID())
	}
	harness.Eventually(t, harness.ReadyWithin, "etcd to have a leader", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), askMax)
		defer cancel()
		_, err := e.Leader(ctx)
		return err
	})
	return e
}

// Leader is the endpoint of the member that leads: clients that go there spare their requests a hop.
func (e *Etcd) Leader(ctx context.Context) (string, error) {
	client, err := DialEtcd(e.Endpoints...)
	if err != nil {
		return "", err
	}
	defer func() { _ = client.Close() }()
	for _, endpoint := range e.Endpoints {
		status, err := client.Status(ctx, endpoint)
		if err != nil {
			return "", err
		}
		if status.Leader != 0 && status.Leader == status.Header.MemberId {
			return endpoint, nil
		}
	}
	return "", errors.New("the etcd cluster has no leader")
}

// DialEtcd makes a client: one connection to each endpoint.
func DialEtcd(endpoints ...string) (*clientv3.Client, error) {
	config := clientv3.Config{Endpoints: endpoints, DialTimeout: askMax, Logger: zap.NewNop()}
	if strings.HasPrefix(endpoints[0], "https:") {
		config.TLS = &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true} // the members' certificates are of nobody's authority
	}
	return clientv3.New(config)
}
