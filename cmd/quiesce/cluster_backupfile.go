package main

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const backupInputs = "FILE may be compressed with gzip, and may be a pipe, or - for standard input."

// saveBackup writes a backup to a file, a pipe or standard output, and prints its summary.
func (c *cli) saveBackup(ctx context.Context, path, file string) error {
	info, err := os.Stat(file)
	var out io.Writer
	switch {
	case file == "-" || (err == nil && isFile(c.out, info)):
		if newScreen(c.out, "") != nil {
			return usage("a backup is binary: name a file, or send the output to one")
		}
		out = c.out
	case err == nil && info.IsDir():
		return usage("%s is a folder: name a file in it", file)
	case err == nil && !info.Mode().IsRegular():
		pipe, err := os.OpenFile(file, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		defer pipe.Close()
		out = pipe
	default:
		b, err := c.downloadToFile(ctx, path, file)
		if err != nil {
			return err
		}
		return c.showBackup(b, file)
	}

	b, err := c.download(ctx, path, out)
	if err != nil {
		return err
	}

	// The backup may have gone to standard output, so its summary goes to standard error.
	c.out = c.err
	return c.showBackup(b, file)
}

// isFile reports whether w writes to the file, as standard output does to /dev/stdout.
func isFile(w io.Writer, info os.FileInfo) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	own, err := f.Stat()
	return err == nil && os.SameFile(own, info)
}

// downloadToFile replaces the file only after a complete backup was read and checked. A link to it stays a link.
func (c *cli) downloadToFile(ctx context.Context, path, file string) (backupFile, error) {
	if target, err := filepath.EvalSymlinks(file); err == nil {
		file = target
	}
	out, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".*.part")
	if refused, ok := errors.AsType[*fs.PathError](err); ok { // its own text has the name of the temporary file
		return backupFile{}, fmt.Errorf("no file can be created in %s: %w. Name a file in a folder that exists and that you may write to",
			filepath.Dir(file), refused.Err)
	} else if err != nil {
		return backupFile{}, err
	}
	defer os.Remove(out.Name()) // after success there is no such file
	b, err := c.download(ctx, path, out)
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return b, err
	}
	if former, err := os.Stat(file); err == nil {
		b.Replaced = &replacedFile{Bytes: uint64(former.Size()), Written: former.ModTime().UTC().Truncate(time.Second)}
	}
	return b, os.Rename(out.Name(), file)
}

// download copies a backup to out, and checks it on the way.
func (c *cli) download(ctx context.Context, path string, out io.Writer) (backupFile, error) {
	cl, err := c.client()
	if err != nil {
		return backupFile{}, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, transferMax)
	defer cancel()
	response, err := cl.Stream(ctx, http.MethodGet, path, "", nil)
	if err != nil {
		return backupFile{}, err
	}
	defer response.Body.Close()
	copied := &copying{in: io.TeeReader(response.Body, out)}
	b, err := readBackup(copied, "the answer")
	if copied.err != nil {
		return b, fmt.Errorf("the backup was cut off: %w", copied.err)
	}
	return b, err
}

// copying remembers why a copy failed, which tells a full disk or a lost connection from a damaged backup.
type copying struct {
	in  io.Reader
	err error
}

func (c *copying) Read(b []byte) (int, error) {
	n, err := c.in.Read(b)
	if err != nil && err != io.EOF {
		c.err = err
	}
	return n, err
}

// packers are the programs whose output cannot be read here, by its first bytes.
var packers = map[string]string{"\x28\xb5\x2f\xfd": "zstd", "\xfd7zXZ": "xz", "BZh": "bzip2"}

// openBackup opens a file, or for - standard input, and unpacks it if gzip has packed it.
func openBackup(path string) (io.ReadCloser, error) {
	file := os.Stdin
	if path != "-" {
		var err error
		if file, err = os.Open(path); err != nil {
			return nil, err
		}
	}
	in, err := unpacked(bufio.NewReader(file))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s cannot be read as a backup: %w", path, err), file.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{in, file}, nil
}

func unpacked(in *bufio.Reader) (io.Reader, error) {
	first, err := in.Peek(5)
	if len(first) == 0 && err == io.EOF {
		return nil, errors.New("it is empty")
	} else if len(first) == 0 {
		return nil, err
	}
	for magic, program := range packers {
		if strings.HasPrefix(string(first), magic) {
			return nil, fmt.Errorf("it is compressed: pipe it through %s -dc, and name - as the file", program)
		}
	}
	if strings.HasPrefix(string(first), "\x1f\x8b") {
		return gzip.NewReader(in)
	}
	return in, nil
}

// repeatable returns a function that opens a backup for each attempt to send it. A pipe can be read only once, so its
// content is kept in a temporary file without a name, until release is called.
func repeatable(path string) (open func() (io.ReadCloser, error), release func(), err error) {
	in, err := openBackup(path)
	if err != nil {
		return nil, nil, err
	}
	defer in.Close()
	if info, err := os.Stat(path); path != "-" && err == nil && info.Mode().IsRegular() {
		return func() (io.ReadCloser, error) { return openBackup(path) }, func() {}, nil
	}

	kept, err := os.CreateTemp("", "quiesce-restore-")
	if err != nil {
		return nil, nil, err
	}
	_ = os.Remove(kept.Name())

	size, err := io.Copy(kept, io.LimitReader(in, api.BackupBytesMax+1))
	if err == nil && size > api.BackupBytesMax {
		err = fmt.Errorf("a backup has at most %d bytes", api.BackupBytesMax)
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", path, err), kept.Close())
	}

	return func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(kept, 0, size)), nil }, func() { _ = kept.Close() }, nil
}
