package harness

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// exitWithin is longer than a complete shutdown of a node may take.
const exitWithin = 40 * time.Second

// Node is one member of a cluster, running or not. Tests may change its fields while it does not run; its next start
// uses them.
type Node struct {
	ID       string
	HTTPAddr string
	PeerAddr string
	Dir      string            // the data folder: a test may copy, move and replace it
	Expect   map[string]string // the nodes that it expects, and their peer addresses
	Settings map[string]string // more keys of the configuration file, as YAML
	Binary   string            // "" for the present sources
	Env      []string          // in addition to the environment of the test
	Under    string            // shell command that runs the node's command as "$@", for example with a lower limit or other rights; "" for none

	race    bool
	told    struct{ http, peer string } // addresses that the other nodes use, if they differ because of links
	t       T
	of      *Cluster
	config  string // path
	log     string
	process *Process
}

// Start writes the configuration and starts the node. It does not wait for it; see Cluster.AwaitReady.
func (n *Node) Start() {
	n.t.Helper()
	if n.Running() {
		n.t.Fatalf("%s runs already", n.ID)
	}
	n.Write()
	if n.Binary == "" {
		n.Binary = BuildNode(n.t, n.race)
	}
	command := []string{n.Binary, "-config", n.config}
	if n.Under != "" {
		command = append([]string{"/bin/sh", "-c", n.Under, "sh"}, command...)
	}
	n.process = Exec(n.t, command[0], n.log, n.Env, command[1:]...)
}

// Config returns the path of the node's configuration file.
func (n *Node) Config() string { return n.config }

// Write writes the configuration file, for tests that do not use Start.
func (n *Node) Write() {
	n.t.Helper()
	text := fmt.Sprintf("node_id: %s\ndata_dir: %q\n%sexpect:\n", n.ID, n.Dir, n.addresses())
	for _, id := range slices.Sorted(maps.Keys(n.Expect)) {
		text += fmt.Sprintf("  - {id: %s, peer_addr: %q}\n", id, n.Expect[id])
	}
	for _, key := range slices.Sorted(maps.Keys(n.Settings)) {
		text += fmt.Sprintf("%s: %s\n", key, n.Settings[key])
	}
	if err := os.WriteFile(n.config, []byte(text), 0o600); err != nil {
		n.t.Fatal(err)
	}
}

// Running reports whether the process exists, even if it is paused.
func (n *Node) Running() bool { return n.process != nil && n.process.Running() }

// Kill ends the node at once with SIGKILL, and waits until the process has ended.
func (n *Node) Kill() {
	n.t.Helper()
	n.Signal(syscall.SIGKILL)
	n.process.Wait(n.t, exitWithin)
}

// Pause stops all threads of the node. Its connections stay open, and the system continues to accept new ones.
func (n *Node) Pause() { n.t.Helper(); n.Signal(syscall.SIGSTOP) }

// Resume continues a paused node.
func (n *Node) Resume() { n.t.Helper(); n.Signal(syscall.SIGCONT) }

// Term sends SIGTERM: the node leaves the cluster if that is safe, and ends. See Wait.
func (n *Node) Term() { n.t.Helper(); n.Signal(syscall.SIGTERM) }

// Signal sends any signal.
func (n *Node) Signal(s syscall.Signal) {
	n.t.Helper()
	if n.process == nil {
		n.t.Fatalf("%s was never started", n.ID)
	}
	if err := n.process.Signal(s); err != nil {
		n.t.Fatal(err)
	}
}

// Wait waits for the end of the process and returns its exit code.
func (n *Node) Wait() int {
	n.t.Helper()
	return n.process.Wait(n.t, exitWithin)
}

// PID returns the process id of the node.
func (n *Node) PID() int { return n.process.PID() }

// Output returns what the node has printed since its last start.
func (n *Node) Output() string { return n.process.Output() }

// Wipe deletes the data folder of a node that does not run.
func (n *Node) Wipe() {
	n.t.Helper()
	if n.Running() {
		n.t.Fatalf("%s runs: its folder cannot be wiped", n.ID)
	}
	if err := os.RemoveAll(n.Dir); err != nil {
		n.t.Fatal(err)
	}
}

// AwaitOutput waits until the node has printed text since its last start.
func (n *Node) AwaitOutput(text string, within time.Duration) {
	n.t.Helper()
	Eventually(n.t, within, fmt.Sprintf("%s to print %q", n.ID, text), func() error {
		if !strings.Contains(n.Output(), text) {
			return fmt.Errorf("not printed")
		}
		return nil
	})
}

const tailLines = 60

// report prints the end of the log if the test has failed. It fails the test if the node had a data race, or ended by
// itself and the test did not notice.
func (n *Node) report() {
	text, err := os.ReadFile(n.log)
	if err != nil {
		return
	}
	if strings.Contains(string(text), "WARNING: DATA RACE") {
		n.t.Errorf("%s has a data race:\n%s", n.ID, raceReport(string(text)))
	}
	if n.process != nil && n.process.unexpected {
		n.t.Errorf("%s ended by itself: %v", n.ID, n.process.command.ProcessState)
	}
	if n.t.Failed() {
		lines := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
		n.t.Logf("%s (%s), the last lines:\n%s", n.ID, filepath.Base(n.log), strings.Join(lines[max(0, len(lines)-tailLines):], "\n"))
	}
}

const raceReportBytes = 6_000

func raceReport(log string) string {
	report := log[strings.Index(log, "WARNING: DATA RACE"):]
	return report[:min(len(report), raceReportBytes)]
}
