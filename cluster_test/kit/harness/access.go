package harness

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
)

// settingKey is the path of the cluster key in a node's configuration.
const settingKey = "cluster_key"

// By returns the same cluster for another caller. Its requests carry the token of access, or no token and no TLS if
// access is nil.
func (c *Cluster) By(access *token.Source) *Cluster {
	by := *c
	by.access, by.client, by.guest = access, newHTTPClient(access), true
	c.t.Cleanup(by.client.CloseIdleConnections)
	return &by
}

// URL returns the base URL of a node's API.
func (c *Cluster) URL(n *Node) string {
	if c.access == nil {
		return "http://" + n.HTTPAddr
	}
	return "https://" + n.HTTPAddr
}

// Key returns the line that all nodes had in their key files at first, or "" for an open cluster.
func (c *Cluster) Key() string { return c.key }

// HTTP returns a client that sends the token, and connects only to this cluster.
func (c *Cluster) HTTP() *http.Client { return c.client }

// Config returns the configuration with which package client calls the cluster.
func (c *Cluster) Config() client.Config {
	config := client.Config{Addrs: c.Addrs(), Token: c.token()}
	if c.guest && c.access != nil { // the source's token may change
		config.HTTPClient = c.client
		for i, addr := range config.Addrs {
			config.Addrs[i] = "https://" + addr
		}
	}
	return config
}

// Env returns the environment variables with which a program finds the cluster.
func (c *Cluster) Env() []string {
	return []string{client.EnvAddrs + "=" + strings.Join(c.Addrs(), ","), token.Env + "=" + c.token()}
}

func (c *Cluster) token() string {
	if c.access == nil {
		return ""
	}
	return c.access.Token().String()
}

// Administrator returns the administrator's token for a cluster key, which is one line of the key file.
func Administrator(t T, key string) *token.Source {
	t.Helper()
	k, err := clusterkey.Parse(key)
	if err != nil {
		t.Fatal(err)
	}
	return token.Fixed(k.Admin())
}

// NewSecret returns a token with a new secret and the pin of a cluster key. The cluster assigns its id.
func NewSecret(key string) (fresh token.Token, err error) {
	k, err := clusterkey.Parse(key)
	if err == nil {
		_, _ = rand.Read(fresh.Secret[:]) // never fails
		fresh.Pin = k.Pin()
	}
	return fresh, err
}

// SetKeys writes the file with the node's cluster keys, which a running node reads soon. The first call adds the file
// to the configuration.
func (n *Node) SetKeys(keys ...string) {
	n.t.Helper()
	path := n.config + ".key"
	if err := os.WriteFile(path+".new", []byte(strings.Join(keys, "\n")+"\n"), 0o600); err != nil {
		n.t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		n.t.Fatal(err)
	}
	n.Settings[settingKey] = fmt.Sprintf("%q", path)
}
