package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/internal/explain"
)

func (c *cli) statusCommand() *cobra.Command {
	var stale, check bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the nodes, the leader, and how many nodes may fail",
		Args:  takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			path := "/v1/cluster"
			if stale {
				path += "?consistency=" + api.Stale
			}
			var cluster api.Cluster
			if err := c.call(cmd.Context(), http.MethodGet, path, nil, &cluster); err != nil {
				return err
			}
			for _, addr := range c.addrs { // a node without contact to the others knows no leader, but the others may have one
				if cluster.Leader != "" || stale || len(c.addrs) == 1 {
					break
				}
				one, seen := &cli{getenv: c.getenv, err: c.err, addrs: []string{addr}, key: c.key, timeout: c.timeout}, api.Cluster{}
				if one.call(cmd.Context(), http.MethodGet, path, nil, &seen) == nil && seen.Leader != "" {
					cluster = seen
				}
			}
			err := c.show(cluster, func(w io.Writer) {
				writeCluster(w, cluster)
				if cluster.Leader != "" && !stale {
					writeConcerns(w, c.brokenCaches(cmd.Context()))
				}
			})
			if err != nil || !check {
				return err
			}
			return clusterVerdict(cluster)
		},
	}
	cmd.Flags().BoolVar(&stale, "stale", false, "show what one node knows; this works without a leader")
	cmd.Flags().BoolVar(&check, "check", false,
		"exit with 69 if there is no leader, and with 65 if a node is missing or has a warning; quiesce why --check also covers caches and services")
	return cmd
}

// brokenCaches returns nothing after an error, because the status of the nodes must not depend on the caches.
func (c *cli) brokenCaches(ctx context.Context) []api.Why {
	ctx, cancel := context.WithTimeout(ctx, attemptMax)
	defer cancel()

	var all api.Caches
	if err := c.call(ctx, http.MethodGet, "/v1/caches", nil, &all); err != nil {
		return nil
	}
	return explain.BrokenCaches(all.Caches)
}

// clusterVerdict returns an error unless the cluster has a leader, all nodes vote, and nothing is wrong with them.
func clusterVerdict(cluster api.Cluster) error {
	if cluster.Leader == "" {
		return advise(&exitError{exitUnavailable, errors.New("the cluster has no leader")}, "quiesce why cluster")
	}
	missing := slices.ContainsFunc(cluster.Nodes, func(n api.Node) bool {
		if n.Status == "left" { // it may have been removed for good; if it is still expected, a warning soon says so
			return cluster.FailureTolerance == 0
		}
		return n.Status != "alive" || n.Suffrage != "voter"
	})
	warnings := len(cluster.Warnings) + len(explain.Disks(cluster.Nodes)) + len(explain.BackupFaults(cluster.Nodes))
	if missing || warnings > 0 {
		return advise(&exitError{exitDivergent, errors.New("the cluster works, but a node needs attention")}, "quiesce why cluster")
	}
	return nil
}

func writeCluster(w io.Writer, cluster api.Cluster) {
	if cluster.Forming != nil && cluster.Leader == "" {
		writeWhy(w, explain.Cluster(cluster), "")
		return
	}

	leader := "none"
	if cluster.Leader != "" {
		leader = fmt.Sprintf("%s  %s", cluster.Leader, cluster.LeaderURL)
	}
	about := &table{}
	about.add("cluster", cluster.ID)
	about.add("leader", leader)
	about.add("term", number(cluster.Term))
	if cluster.Leader != "" {
		about.add("may fail", tolerance(cluster.FailureTolerance))
	}
	about.add("revision", fmt.Sprintf("%d, digest %s", cluster.Index, cluster.Digest))
	if cluster.WayBack == api.WayBackOpen {
		about.add("way back", "open: the nodes can go back to the earlier version")
	}
	about.write(w)
	fmt.Fprintln(w)
	t := &table{head: []string{"NODE", "STATUS", "ROLE", "BEHIND", "VERSION", "HTTP", "PEERS"}}
	for _, n := range cluster.Nodes {
		role, behind := n.Suffrage, ""
		if n.ID == cluster.Leader {
			role = "leader"
		}
		if n.AppliedIndex > 0 {
			behind = number(max(cluster.AppliedIndex, n.AppliedIndex) - n.AppliedIndex)
		}
		t.add(n.ID, n.Status, role, behind, n.Version, n.HTTPAddr, n.PeerAddr)
	}
	t.write(w)
	if cluster.Leader == "" {
		fmt.Fprintf(w, "\n%s\n", plain(explain.Cluster(cluster).Next))
	}
	for _, n := range cluster.Asking {
		fmt.Fprintf(w, "\nnode %s at %s asks to be admitted: quiesce node admit %s\n", plain(n.ID), plain(n.PeerAddr), argument(n.ID))
	}
	for _, warning := range slices.Concat(cluster.Warnings, cluster.Notices) {
		fmt.Fprintf(w, "\n%s\n", warning)
	}
	if notes := explain.LastBackups(cluster.Nodes); len(notes) > 0 {
		fmt.Fprintln(w)
		for _, note := range notes {
			writeWhy(w, note, "")
		}
	}
	backups := append(explain.BackupFaults(cluster.Nodes), explain.NoBackups(cluster.Nodes)...)
	writeConcerns(w, slices.Concat(explain.OutdatedTokens(cluster.OutdatedTokens), explain.Disks(cluster.Nodes), backups, explain.Upgrade(cluster)))
}

func tolerance(voters int) string {
	switch voters {
	case 0:
		return "none: the next failure of a voter is an outage"
	case 1:
		return "1 voter"
	}
	return fmt.Sprintf("%d voters", voters)
}

func (c *cli) nodeCommand() *cobra.Command {
	return group("node", "Add and remove nodes, choose the leader, and compare cluster keys",
		c.memberCommand("admit NODE", "Add a node that asks to be admitted, or that has lost its data folder",
			http.MethodPost, "/admit", "node %s is admitted, and will vote when it has caught up"),
		c.memberCommand("rm NODE", "Remove a node permanently, if the cluster can continue without it",
			http.MethodDelete, "", "node %s is removed"),
		c.nodeLead(), c.nodeKeys(), c.nodeReady())
}

func (c *cli) nodeReady() *cobra.Command {
	return &cobra.Command{
		Use:   "ready",
		Short: "Exit with 0 if each node at --addrs is ready; also for health checks that cannot speak TLS",
		Args:  takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(c.addrs) == 1 {
				return c.askReady(cmd.Context(), c.addrs[0])
			}
			unready := 0
			for _, addr := range c.addrs {
				if err := c.askReady(cmd.Context(), addr); err != nil {
					c.say(sentenceOf(err))
					unready++
				}
			}
			if unready > 0 {
				return &exitError{exitUnavailable, fmt.Errorf("%d of %d nodes are not ready", unready, len(c.addrs))}
			}
			return nil
		},
	}
}

// askReady asks one node, once, because a second attempt would go to the leader.
func (c *cli) askReady(ctx context.Context, addr string) error {
	one := &cli{getenv: c.getenv, err: c.err, addrs: []string{addr}, key: c.key, timeout: c.timeout}
	cl, err := one.clientTrying(time.Nanosecond)
	if err != nil {
		return err
	}
	defer cl.Close()
	err = cl.Call(ctx, http.MethodGet, "/readyz", nil, nil)
	if reason := (*client.Error)(nil); errors.As(err, &reason) {
		return &exitError{exitUnavailable, fmt.Errorf("%s is not ready: %s", addr, reason.Detail)}
	}
	if errors.Is(err, client.ErrUnavailable) && !errors.Is(err, token.ErrOtherCluster) && !errors.Is(err, token.ErrNone) {
		return advise(err, "start the node at %s, or correct that address", addr)
	}
	if err != nil {
		return err
	}
	return c.done("%s is ready", addr)
}

func (c *cli) memberCommand(use, short, method, action, done string) *cobra.Command {
	return &cobra.Command{
		Use:   use,
		Short: short,
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			for began := time.Now(); ; {
				err := c.call(cmd.Context(), method, "/v1/cluster/nodes/"+url.PathEscape(args[0])+action, nil, nil)
				if err == nil {
					return c.done(done, args[0])
				}
				// A node that is just starting has not asked yet. The server waits briefly for it, so this loop does
				// not spin.
				starting := method == http.MethodPost && refusedWith(err, api.CodeNodeNotFound)
				if !starting || time.Since(began) > c.timeout {
					return err
				}
			}
		},
	}
}

func (c *cli) auditCommand() *cobra.Command {
	return ls(c, listing{use: "audit", short: "List what operators did, newest first", path: "/v1/audit"},
		func(l *api.Audit) (*api.Page, *[]api.AuditEntry) { return &l.Page, &l.Entries },
		func(w io.Writer, entries []api.AuditEntry) { auditTable(entries).write(w) })
}

func auditTable(entries []api.AuditEntry) *table {
	t := &table{head: []string{"WHEN", "WHAT", "OF", "TOKEN", "BY", "WHY", "DETAILS"}}
	for _, a := range entries {
		t.add(a.At.UTC().Format(time.RFC3339), a.Action, a.Subject, a.Token, a.By, a.Reason, strings.Join(a.Details, "; "))
	}
	return t
}
