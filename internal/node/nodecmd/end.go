package nodecmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Exit codes. A supervisor restarts the node after all of them except exitUsage, exitPermission and exitFolder, which
// require a person.
const (
	exitFailed     = 1
	exitUsage      = 64
	exitInUse      = 69
	exitDisk       = 74
	exitAgain      = 75
	exitPermission = 77
	exitFolder     = 78
	exitSignal     = 128
)

// end is a reason for which a node ends by itself.
type end struct {
	code   int
	reason string // for docs/operations.md, which has the same table
	advice string // NODE, DIR and USER are replaced by this node's
	means  func(error) bool
}

// saysItself is the advice for errors whose message says what to do.
const saysItself = "what the message says"

// ends are checked from first to last. Errors of the operating system come before damage, so that no operator gives up
// an intact folder.
var ends = []end{
	{exitAgain, "no file descriptors or no memory are left",
		"start the node again; if it comes back, raise the limit (LimitNOFILE, MemoryMax)",
		isAny(syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM)},
	{exitUsage, "a flag, a variable or the configuration file is wrong", "correct the configuration", isUsage},
	{exitInUse, "an address is taken, or is not this machine's",
		"end the process that uses the address, or give the node another one", isListening},
	{exitInUse, "another process uses the data folder", "end that process first", isAny(store.ErrInUse)},
	{exitDisk, "the disk is full",
		"free some space (the log grows in steps of wal_segment_mib, 64 MiB by default), and start the node again",
		isAny(syscall.ENOSPC, syscall.EDQUOT)},
	{exitDisk, "the volume is read-only",
		"mount it for writing, and start the node again; if the system made it read-only, the disk has failed",
		isAny(syscall.EROFS)},
	{exitPermission, "the node may not use its data folder",
		"let user USER read and write all of DIR (chown -R USER DIR), and start the node again",
		isAny(fs.ErrPermission)},
	{exitFolder, "a newer version has written the data folder",
		"start that version on the same data folder",
		isAny(store.ErrNewer, fsm.ErrNewerLog)},
	{exitFolder, "an older version has written the data folder, and this version cannot use it",
		"start that version on the same data folder, and with the quiesce of this version run `quiesce backup save old.backup`; " +
			"then stop all nodes, start this version on each with a new data_dir, " +
			"and run `quiesce backup restore old.backup --foreign --reason upgrade`",
		isAny(store.ErrOlder, fsm.ErrOlderLog)},
	{exitFolder, "the data folder is damaged",
		"if the other nodes are well: move the data folder away, start this node with an empty one, " +
			"and let it take the old one's place: quiesce node admit NODE",
		isAny(store.ErrSnapshotDamaged, store.ErrDamaged, replica.ErrBadEntry)},
	{exitFolder, "the data folder was deleted or moved while the node ran",
		"if it was moved, put it back; if no other node has the data, restore a backup as docs/operations.md describes; " +
			"otherwise start this node with an empty data folder, and run: quiesce node admit NODE",
		isAny(store.ErrGone)},
	{exitFolder, "a part of the data folder is missing",
		"mount the volume that it is on, or put it back, and start the node again",
		isAny(store.ErrMissing, fs.ErrNotExist)},
	{exitFolder, "the data folder is another node's, or was made with other settings",
		"correct data_dir, node_id or log_store",
		isAny(store.ErrNodeID, store.ErrLogStore, store.ErrClusterID)},
	{exitFolder, "the data folder is out of date, or is in use on another machine", saysItself,
		isAny(replica.ErrRunsElsewhere, replica.ErrOlderFolder, replica.ErrReplaced, store.ErrRejoin)},
	{exitAgain, "the node cannot follow the leader any more",
		"start the node again, it will follow then",
		isAny(replica.ErrInstallLoop, replica.ErrTransferStuck)},
	{exitAgain, "the restore of a backup did not reach the other nodes",
		"start the node again: it continues, or prints what to do",
		isAny(replica.ErrRestoreUnfinished)},
	{exitDisk, "the disk failed or did not answer",
		"look at the disk (dmesg) and its mount, and start the node again; if the disk is only slow, raise disk_timeout",
		isAny(store.ErrUnusable, store.ErrStore, store.ErrStoreHung)},
	{exitFailed, "anything else",
		"this is a fault of Quiesce: please report it with the log",
		func(error) bool { return true }},
}

func isAny(causes ...error) func(error) bool {
	return func(err error) bool {
		for _, cause := range causes {
			if errors.Is(err, cause) {
				return true
			}
		}
		return false
	}
}

func isUsage(err error) bool {
	var usage config.UsageError
	return errors.As(err, &usage)
}

func isListening(err error) bool {
	var refused *net.OpError
	return errors.As(err, &refused) && refused.Op == "listen"
}

// endOf returns the reason for an error.
func endOf(err error) end {
	for _, e := range ends {
		if e.means(err) {
			return e
		}
	}
	panic("the last of ends means every error")
}

// complain prints why the node ends and what to do, in one line, and returns the exit code.
func complain(cfg config.Config, stderr io.Writer, err error) int {
	e := endOf(err)
	// Joined errors and errors of the YAML decoder have several lines.
	sentence := strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' }), "; ")
	if e.advice != saysItself {
		own := strings.NewReplacer("NODE", cfg.NodeID, "DIR", text.Shell(cfg.DataDir), "USER", strconv.Itoa(os.Getuid()))
		sentence += "; " + own.Replace(e.advice)
	}
	if errors.Is(err, store.ErrStore) || errors.Is(err, store.ErrStoreHung) {
		sentence += ". Nothing acknowledged is lost; the outcome of requests under way is unknown"
	}
	fmt.Fprintf(stderr, "quiesce-node: %s\n", sentence)
	return e.code
}

// lastWord is a writer that ignores everything after the reason for the end, so that running goroutines print nothing
// after it.
type lastWord struct {
	mu   sync.Mutex
	out  io.Writer
	said bool
}

func (w *lastWord) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.said {
		return len(line), nil
	}
	w.said = bytes.HasPrefix(line, []byte("quiesce-node: "))
	return w.out.Write(line)
}
