package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/transport"
)

// Kinds of calls between nodes. The numbers are part of the protocol.
const (
	callTerm   transport.CallKind = iota + 1 // return your term
	callHello                                // return who you are (open: before a cluster exists)
	callForm                                 // form this cluster with me (open)
	callJoin                                 // I want to be, or am, a member (open)
	callStatus                               // return your status
	callStop                                 // I am about to stop (to the leader)
	callRemove                               // remove me if that is safe (to the leader)
	callProbe                                // try these ports and servers
)

type termAnswer struct {
	Term uint64 `json:"term"`
}

// helloRequest is the part of a greeting that the handshake does not contain.
type helloRequest struct {
	Addr string `json:"addr"` // for connections between nodes
}

// helloAnswer is a node's answer to any node that contacts it.
type helloAnswer struct {
	Run       string          `json:"run"`       // random for each process
	Cluster   string          `json:"cluster"`   // name, see Config.Cluster
	Last      transport.Entry `json:"last"`      // of its log
	Remembers transport.Entry `json:"remembers"` // last entry that the asking node has acknowledged to this one
	Members   []Peer          `json:"members"`   // the other nodes with their addresses
	Voters    []string        `json:"voters,omitempty"`

	ID          string `json:"id"`
	Incarnation string `json:"incarnation"`
	ClusterID   string `json:"cluster_id"` // "" if it belongs to no cluster
	Expect      []Peer `json:"expect"`
	LeaderID    string `json:"leader_id"`
	LeaderAddr  string `json:"leader_addr"` // for connections between nodes
	LeaderHTTP  string `json:"leader_http"`
	Term        uint64 `json:"term"`
}

type formRequest struct {
	ClusterID string   `json:"cluster_id"`
	Members   []member `json:"members"`
}

type member struct {
	ID          string `json:"id"`
	Incarnation string `json:"incarnation"`
	Addr        string `json:"addr"`
}

type joinAnswer struct {
	ClusterID string `json:"cluster_id"`
	Voter     bool   `json:"voter"`      // in the committed configuration
	LastIndex uint64 `json:"last_index"` // of the leader's log
	Applied   uint64 `json:"applied"`    // by the leader's state machine
}

type joinRequest struct {
	Node     fsm.Node `json:"node"`
	Run      string   `json:"run"`
	Cluster  string   `json:"cluster"`   // name, see Config.Cluster
	Copied   bool     `json:"copied"`    // see store.Stores.Copied
	WasVoter bool     `json:"was_voter"` // since this process started
}

type statusAnswer struct {
	Term      uint64   `json:"term"`
	LastIndex uint64   `json:"last_index"`
	Applied   uint64   `json:"applied"`
	Digest    string   `json:"digest"`
	Version   string   `json:"version"`
	Keys      []string `json:"keys,omitempty"` // see Config.Keys
	Disk      uint64   `json:"disk,omitempty"` // bytes of the data folder's file system
	DiskFree  uint64   `json:"disk_free,omitempty"`

	Backups  *BackupStatus `json:"backups,omitempty"`
	Warnings []string      `json:"warnings,omitempty"`
	Notices  []string      `json:"notices,omitempty"`
}

type stopRequest struct {
	WithinMs uint64 `json:"within_ms"`
}

type removeAnswer struct {
	Removed bool `json:"removed"`
}

// Codes of refusals between nodes, which the HTTP API also returns.
const (
	CodeNotLeader     = "not_leader"
	CodeOtherFolder   = "other_data_folder"
	CodeRunsElsewhere = "runs_elsewhere"
	CodeReplaced      = "data_folder_replaced"
	CodeNotExpected   = "node_not_expected"
	CodeRemoved       = "node_removed"
	CodeOtherCluster  = "other_cluster"
	CodeUnsafe        = "unsafe"
	CodeManyStopping  = "several_nodes_stopping"
	CodeNodeNotFound  = "node_not_found"
	CodeChangeRunning = "change_running"
)

func (r *Replica) registerCalls() {
	t := r.transport
	t.Handle(callTerm, func(context.Context, transport.Peer, []byte) ([]byte, error) {
		return json.Marshal(termAnswer{Term: r.raft.CurrentTerm()})
	})
	t.HandleOpen(callHello, respond(r.answerHello))
	t.HandleOpen(callForm, respond(r.answerForm))
	t.HandleOpen(callJoin, respond(r.answerJoin))
	t.Handle(callStatus, func(context.Context, transport.Peer, []byte) ([]byte, error) { return json.Marshal(r.ownStatus()) })
	t.Handle(callStop, respond(r.answerStop))
	t.Handle(callRemove, respond(r.answerRemove))
	t.Handle(callProbe, respond(r.answerProbe))
}

// respond returns a handler that decodes the request from JSON, calls answer, and encodes its result.
func respond[Q, A any](answer func(ctx context.Context, peer transport.Peer, q Q) (A, error)) transport.Handler {
	return func(ctx context.Context, peer transport.Peer, b []byte) ([]byte, error) {
		var q Q
		if len(b) > 0 {
			if err := json.Unmarshal(b, &q); err != nil {
				return nil, &transport.RemoteError{Code: "malformed", Message: err.Error()}
			}
		}
		a, err := answer(ctx, peer, q)
		var refused *RefusedError
		if errors.As(err, &refused) {
			return nil, &transport.RemoteError{Code: refused.Code, Message: refused.Detail}
		}
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
}

// ask calls another node with a request in JSON, and decodes its answer. Refusals are RefusedErrors; other errors wrap
// those of the transport.
func ask[A any](ctx context.Context, t *transport.Transport, to Peer, kind transport.CallKind, q any) (A, error) {
	var a A
	body, err := json.Marshal(q)
	if err != nil {
		return a, fmt.Errorf("encode call: %w", err)
	}
	b, err := t.Call(ctx, to.Addr, to.ID, kind, body)
	var remote *transport.RemoteError
	if errors.As(err, &remote) && !errors.Is(err, transport.ErrNotSent) {
		return a, &RefusedError{Code: remote.Code, Detail: remote.Message}
	}
	if err != nil {
		return a, err
	}
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("decode answer: %w", err)
	}
	return a, nil
}
