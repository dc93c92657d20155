package clusterkey

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/internal/util/textfile"
)

const (
	fileBytesMax = 4 << 10
	keysMax      = 8
	lookEvery    = 3 * time.Second
)

// File is a file of keys, which is read again when its content changes. It compares the content, because Kubernetes
// replaces a link on the path and not the file itself.
type File struct {
	path  string
	hosts []string
	log   *slog.Logger
	ring  atomic.Pointer[Ring]

	mu   sync.Mutex // of Reload
	last []byte     // content that was read last
}

// Open reads the file. The keys' certificates are for the given hosts.
func Open(path string, hosts []string, log *slog.Logger) (*File, error) {
	f := &File{path: path, hosts: hosts, log: log}
	if _, err := f.read(); err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o004 != 0 {
		log.Warn("everybody on this machine can read the cluster key: chmod o-r", "file", path)
	}
	return f, nil
}

// Ring returns the present keys.
func (f *File) Ring() Ring { return *f.ring.Load() }

// Run reads the file again when it changes, until ctx ends. If the file cannot be read, or has invalid lines, the
// present keys stay.
func (f *File) Run(ctx context.Context) error {
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		f.Reload()
	}
}

// Reload reads the file now, and logs what has changed.
func (f *File) Reload() {
	f.mu.Lock()
	defer f.mu.Unlock()
	news, err := f.read()
	switch {
	case err != nil && news:
		f.log.Error("the cluster key file is not used, because it is invalid or unreadable; the previous keys stay in use", "error", err)
	case news:
		f.log.Info("cluster keys read", "keys", f.Ring().Short())
	}
}

// read reports whether the content has changed since the last call.
func (f *File) read() (news bool, err error) {
	b, err := readFile(f.path)
	if err != nil {
		b = []byte(err.Error()) // so that the error is reported once
	}
	if f.last != nil && bytes.Equal(b, f.last) {
		return false, err
	}
	f.last = b
	if err != nil {
		return true, fmt.Errorf("cluster key: %w", err)
	}
	ring, err := ParseRing(b, f.hosts)
	if err != nil {
		return true, fmt.Errorf("cluster key %s: %w", f.path, err)
	}
	f.replace(ring)
	return true, nil
}

// replace puts a ring in force. Keys that stay keep their connections, and the others lose them.
func (f *File) replace(ring Ring) {
	var former Ring
	if f.ring.Load() != nil {
		former = f.Ring()
	}
	for i, k := range ring {
		if same := former.offered([]string{k.pin.Protocol()}); same != nil {
			ring[i] = same
		}
	}
	f.ring.Store(&ring)
	if len(former) > 0 && former[0] != ring[0] {
		f.log.Warn("another cluster key is first: clients such as curl and Python now need its pin or its authority; "+
			"quiesce-node key pin and key ca print them", "key", ring[0].Short(), "former", former[0].Short())
	}
	for _, k := range former {
		if !slices.Contains(ring, k) {
			f.log.Warn("a cluster key was removed: its connections are closed, and tokens with its pin no longer work", "key", k.Short())
			k.remove()
		}
	}
}

// readFile reads the file. Its errors hide the path if that is a key by mistake.
func readFile(path string) ([]byte, error) {
	if _, err := Parse(path); err == nil {
		return nil, errors.New("this is the key itself: write it into a file, and give the path of that")
	}
	return textfile.Read(path, fileBytesMax)
}

// ReadRing reads a file once. The keys' certificates are for the given hosts.
func ReadRing(path string, hosts ...string) (Ring, error) {
	b, err := readFile(path)
	if err != nil {
		return nil, fmt.Errorf("cluster key: %w", err)
	}
	ring, err := ParseRing(b, hosts)
	if err != nil {
		return nil, fmt.Errorf("cluster key %s: %w", path, err)
	}
	return ring, nil
}

// ParseRing parses the content of a file with one key per line. Empty lines and lines that begin with # do not count.
func ParseRing(content []byte, hosts []string) (Ring, error) {
	if len(content) > fileBytesMax {
		return nil, fmt.Errorf("%w: %d bytes", ErrNoKey, len(content))
	}
	var ring Ring
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(content)), "\n") {
		line = strings.TrimSpace(strings.TrimPrefix(line, "\ufeff")) // files that were joined have a mark each
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		k, err := Parse(line, hosts...)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		ring = append(ring, k)
	}
	if len(ring) == 0 {
		return nil, fmt.Errorf("the file has no key: %w", ErrNoKey)
	}
	if len(ring) > keysMax {
		return nil, errors.New("more than 8 keys: remove those that no node needs")
	}
	return ring, nil
}

// Short returns short names of the keys, for people.
func (r Ring) Short() []string {
	names := make([]string, len(r))
	for i, k := range r {
		names[i] = k.Short()
	}
	return names
}
