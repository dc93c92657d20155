package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	auditTailBytes = 4 << 20     // more than the largest entry
	auditHungMax   = time.Second // for a running write when the node stops
)

// auditFile appends the cluster's audit entries to a file of this node: one JSON object per line, each entry once. It
// opens the file for each write, so the file may be renamed at any time. Entries that cannot be written are dropped and
// counted.
type auditFile struct {
	path    string
	log     *slog.Logger
	dropped prometheus.Counter
	last    uint64 // id of the newest entry that was written or dropped
	failing bool
}

var auditLine = []byte(`{"id":`)

// openAuditFile finds the last entry in the file. It refuses a file with any other content.
func openAuditFile(path string, log *slog.Logger) (*auditFile, error) {
	f := &auditFile{path: path, log: log, dropped: prometheus.NewCounter(prometheus.CounterOpts{Name: "quiesce_audit_file_dropped_total",
		Help: "Audit entries that could not be written to the audit file."})}
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 && info.Mode().IsRegular() {
		return f, nil // the first write reports the error, if there is one
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("audit_file %s is not a regular file", path)
	}
	if err := f.resume(info.Size()); err != nil {
		return nil, fmt.Errorf("audit_file %s: %w: name another file, or move this one away", path, err)
	}
	return f, nil
}

var errNoAudit = errors.New("it holds something else than audit entries")

func beginsWithAudit(file io.Reader) bool {
	first := make([]byte, len(auditLine))
	_, err := io.ReadFull(file, first)
	return err == nil && bytes.Equal(first, auditLine)
}

// resume removes an incomplete last line, and remembers the entry before it.
func (f *auditFile) resume(size int64) error {
	file, err := os.OpenFile(f.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if !beginsWithAudit(file) {
		return errNoAudit
	}
	begin := max(0, size-auditTailBytes)
	tail, err := io.ReadAll(io.NewSectionReader(file, begin, size-begin))
	if err != nil {
		return err
	}
	whole := bytes.LastIndexByte(tail, '\n') + 1
	if whole < len(tail) {
		if err := file.Truncate(begin + int64(whole)); err != nil {
			return err
		}
	}
	if whole == 0 {
		return nil
	}
	line := tail[bytes.LastIndexByte(tail[:whole-1], '\n')+1 : whole]
	var entry api.AuditEntry
	if err := json.Unmarshal(line, &entry); err != nil {
		return errors.New("its last line is no audit entry")
	}
	f.last = entry.ID
	return nil
}

// run appends new entries until ctx ends. A hanging disk delays nothing else.
func (f *auditFile) run(ctx context.Context, changed <-chan struct{}, since func(id uint64) []api.AuditEntry) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			f.add(since(f.last))
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(auditHungMax):
		f.log.Warn("the disk of the audit file does not answer; stopping without it", "file", f.path)
	}
	return nil
}

// add writes entries, oldest first.
func (f *auditFile) add(entries []api.AuditEntry) {
	if len(entries) == 0 {
		return
	}
	f.last = entries[len(entries)-1].ID
	err := f.write(entries)
	if err != nil {
		f.dropped.Add(float64(len(entries)))
	}
	if err != nil && !f.failing {
		f.log.Warn("the audit file cannot be written; entries are dropped until it can, see quiesce_audit_file_dropped_total", "error", err)
	}
	f.failing = err != nil
}

// write writes all entries or, after an error, none of them.
func (f *auditFile) write(entries []api.AuditEntry) error {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	for _, entry := range entries {
		if err := encoder.Encode(entry); err != nil {
			return err
		}
	}
	file, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	size, err := file.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = file.Write(lines.Bytes())
	}
	if err != nil {
		err = errors.Join(err, file.Truncate(size))
	}
	return errors.Join(err, file.Close())
}
