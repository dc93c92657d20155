package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	cacheplan "github.com/quiescehq/quiesce/internal/cache/plan"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// transferMax limits the transfer of a backup, which may have a gigabyte.
const transferMax = 6 * time.Hour

func (c *cli) backupCommand() *cobra.Command {
	return group("backup", "Save the state of the cluster, and restore it", c.backupSave(), c.backupShow(), c.backupRestore())
}

func (c *cli) backupSave() *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the state of the cluster in a file, and check it",
		Long: `Save the state of the cluster in a file, and check it. An existing file is replaced only by a complete backup, and the
summary says so.

With - as FILE, or a pipe, the backup is streamed, and the summary goes to standard error. Only exit code 0 says
that the stream is complete.`,
		Example: `  quiesce backup save monday.backup
  quiesce backup save - | gzip > monday.backup.gz`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/v1/cluster/backup"
			if stale {
				path += "?consistency=" + api.Stale
			}
			return c.saveBackup(cmd.Context(), path, args[0])
		},
	}
	cmd.Flags().BoolVar(&stale, "stale", false, "save what one node has; this works without a leader")
	return cmd
}

// backupFile describes a backup in a file. It is printed as text or JSON.
type backupFile struct {
	fsm.BackupHeader
	AgeMs    uint64 `json:"age_ms,omitempty"`
	Sessions int    `json:"sessions"`
	Locks    int    `json:"locks"`
	Events   int    `json:"events"`
	Mappings int    `json:"mappings"`
	Services int    `json:"services"`

	Replaced *replacedFile `json:"replaced,omitempty"`
}

// replacedFile describes the file whose place a saved backup has taken.
type replacedFile struct {
	Bytes   uint64    `json:"bytes"`
	Written time.Time `json:"written"`
}

// readBackup reads and checks a whole backup. name is for errors.
func readBackup(in io.Reader, name string) (b backupFile, err error) {
	state, header, err := fsm.ReadBackup(in)
	if err != nil {
		return b, fmt.Errorf("%s cannot be read as a backup: %s", name, strings.TrimPrefix(err.Error(), "fsm: "))
	}
	b.BackupHeader = header
	b.Sessions, b.Locks, b.Events = state.Held()
	b.Mappings, b.Services = state.Rows("mappings"), state.Rows("services")
	if taken := time.UnixMilli(int64(header.WallMs)); header.WallMs != 0 {
		b.AgeMs = millis(time.Since(taken))
	}
	return b, nil
}

func (c *cli) backupShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show FILE",
		Short: "Check a backup, and show its cluster, its age and what it holds",
		Args:  takes(cobra.ExactArgs(1)),
		Long:  "Check a backup, and show its cluster, its age and what it holds.\n\n" + backupInputs,
		RunE: func(_ *cobra.Command, args []string) error {
			in, err := openBackup(args[0])
			if err != nil {
				return err
			}
			defer func() { _ = in.Close() }()
			b, err := readBackup(in, args[0])
			if err != nil {
				return err
			}
			return c.showBackup(b, args[0])
		},
	}
}

func (c *cli) showBackup(b backupFile, path string) error {
	return c.show(b, func(w io.Writer) {
		t := &table{}
		t.add("backup", path)
		addOrigin(t, b.Cluster, b.Name, b.WallMs, b.AgeMs)
		t.add("revision", fmt.Sprintf("%d, digest %s", b.Revision, b.Digest))
		t.add("holds", holds(b.Sessions, b.Locks, b.Events, b.Mappings, b.Services))
		if former := b.Replaced; former != nil {
			t.add("replaced", fmt.Sprintf("a file of %s that was written at %s", text.Size(former.Bytes), former.Written.Format(time.RFC3339)))
		}
		t.write(w)
	})
}

func addOrigin(t *table, cluster, name string, wallMs, ageMs uint64) {
	if name != "" {
		cluster = fmt.Sprintf("%s (%s)", name, cluster)
	}
	t.add("cluster", cluster)
	taken := "unknown: an older version wrote it"
	if wallMs != 0 {
		taken = fmt.Sprintf("%s, %s ago", time.UnixMilli(int64(wallMs)).UTC().Format(time.RFC3339), span(ageMs))
	}
	t.add("taken", taken)
}

func holds(sessions, locks, events, caches, services int) string {
	return fmt.Sprintf("sessions: %d, locks: %d, pending events: %d, caches: %d, services: %d", sessions, locks, events, caches, services)
}

func (c *cli) backupRestore() *cobra.Command {
	var a act
	var dryRun, foreign, unsaved, withTokens bool
	cmd := &cobra.Command{
		Use:   "restore FILE --reason TEXT",
		Short: "Replace the state of the cluster with a backup",
		Long: `Replace the state of the cluster with a backup, on every node and without a restart.

Everything that was written since the backup is lost. Holders lose newer locks and sessions, and nobody else
gets such a lock before its holder's lease has ended. Newer events that were not delivered are gone: run a
reconciliation with --repair for each mapping. The output names each cache that goes, comes back or changes;
--dry-run shows that beforehand.

A cluster that has access tokens keeps them, and takes those of the backup only with --with-tokens.

The leader first saves the present state in its data directory. That file can be restored like any backup.

` + backupInputs,
		Example: `  quiesce backup restore monday.backup --dry-run
  quiesce backup restore monday.backup --reason "bad deploy"
  quiesce backup restore lost-cluster.backup --foreign --with-tokens --reason "all machines were lost"`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !dryRun {
				if err := a.check("a restore"); err != nil {
					return err
				}
			}
			query := url.Values{}
			for name, on := range map[string]bool{"dry_run": dryRun, "foreign": foreign, "unsaved": unsaved, "with_tokens": withTokens} {
				if on {
					query.Set(name, "true")
				}
			}
			query.Set("reason", a.reason)
			query.Set("by", a.by)
			restored, err := c.upload(cmd.Context(), withQuery("/v1/cluster/restore", query), args[0])
			if err != nil {
				return err
			}
			return c.show(restored, func(w io.Writer) { writeRestored(w, restored, withTokens) })
		},
	}
	a.flags(cmd, c)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check whether the backup can be restored")
	cmd.Flags().BoolVar(&foreign, "foreign", false,
		"accept a backup of another cluster, as for a new cluster that replaces a lost one")
	cmd.Flags().BoolVar(&withTokens, "with-tokens", false,
		"add the access tokens of the backup to those of the cluster, also tokens that were revoked since")
	cmd.Flags().BoolVar(&unsaved, "unsaved", false, "restore even if the present state cannot be saved first")
	return cmd
}

func (c *cli) upload(ctx context.Context, path, file string) (out api.Restored, err error) {
	cl, err := c.client()
	if err != nil {
		return out, err
	}
	defer cl.Close()
	open, release, err := repeatable(file)
	if err != nil {
		return out, err
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, transferMax)
	defer cancel()
	response, err := cl.Stream(ctx, http.MethodPost, path, api.ContentBackup, open)
	if err != nil {
		return out, err
	}
	defer func() { _ = response.Body.Close() }()
	return out, json.NewDecoder(response.Body).Decode(&out)
}

func writeRestored(w io.Writer, r api.Restored, withTokens bool) {
	t := &table{}
	if r.DryRun {
		t.add("dry run", "nothing was changed; it can be restored")
	} else {
		t.add("restored", fmt.Sprintf("revision %d; every new fencing token is greater than %d", r.Index, r.Token))
	}
	addOrigin(t, r.Backup.Cluster, r.Backup.Name, r.Backup.WallMs, r.AgeMs)
	t.add("holds", holds(r.Sessions, r.Locks, r.Events, r.Mappings, r.Services))
	if r.Changes != nil {
		for _, c := range r.Changes.Caches {
			t.add("cache "+c.Name, restoredCache(c, r.DryRun))
		}
	}
	if r.AccessTokensTaken > 0 {
		t.add("access tokens", fmt.Sprintf("%d taken from the backup", r.AccessTokensTaken))
	}
	if r.AccessTokensLeftOut > 0 {
		why := "--with-tokens takes them"
		if withTokens {
			why = "the cluster has other tokens with their names, or no room"
		}
		t.add("access tokens", fmt.Sprintf("%d of the backup left out, so their users are locked out: %s", r.AccessTokensLeftOut, why))
	}
	if r.DryRun {
		t.add("newer instances", "lose their locks and register again; those with an older SDK or --exit-when-lost end")
	} else {
		saved := "was not saved"
		if r.Saved != "" {
			saved = fmt.Sprintf("is kept on node %s: %s", r.SavedOn, r.Saved)
		}
		t.add("replaced state", saved)
	}
	t.write(w)
}

// restoredCache says what a restore does to a cache, and what to do about it.
func restoredCache(c api.RestoredCache, dryRun bool) string {
	var before, after mapping.Spec
	_, _ = json.Unmarshal(c.Before, &before), json.Unmarshal(c.After, &after) // one of them may be absent
	switch {
	case c.After == nil:
		text := fmt.Sprintf("is not in the backup: its keys %s stay in %s, and are no longer updated. ", strings.Join(before.KeyPatterns(), ", "), before.Target)
		if dryRun {
			return text + fmt.Sprintf("To keep it, run quiesce cache add %s afterwards, with its present flags or file. "+
				"To be rid of it, run quiesce cache rm %[1]s --keys first", c.Name)
		}
		return text + fmt.Sprintf("To keep it, run quiesce cache add %s with its former flags or file", c.Name)
	case c.Before == nil:
		return "comes back, and the leader brings its keys up to date"
	}
	text := "changes (" + strings.Join(cacheplan.Changes(&before, after), "; ") + "), and the leader repairs its keys"
	if former := cacheplan.FormerKeys(c.Name, before, after); former != "" {
		text += ". From then on " + former
	}
	return text
}
