package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const userID = 65532

// entry is a file or a folder of a tar archive.
type entry struct {
	data   []byte
	folder bool
	mode   int64
	owner  int
}

func file(data []byte) entry { return entry{data: data, mode: 0o644} }

// layer returns the image's files. Of the given ones, those that can be run are programs, and the others licences.
func layer(paths []string) ([]byte, error) {
	entries := map[string]entry{
		"etc/passwd":                        file([]byte("quiesce:x:65532:65532::/var/lib/quiesce:/sbin/nologin\n")),
		"etc/group":                         file([]byte("quiesce:x:65532:\n")),
		"etc/ssl/certs/ca-certificates.crt": file(authorities()),
		"tmp":                               {folder: true, mode: 0o1777},
		"var/lib/quiesce":                   {folder: true, mode: 0o700, owner: userID}, // a new volume gets this owner
	}
	for _, name := range paths {
		info, err := os.Stat(name)
		if err != nil {
			return nil, err
		}
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		if info.Mode()&0o100 != 0 {
			entries["usr/local/bin/"+filepath.Base(name)] = entry{data: data, mode: 0o755}
		} else {
			entries["usr/share/doc/quiesce/"+filepath.Base(name)] = file(data)
		}
	}
	return pack(entries)
}

func authorities() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a file cannot say that an authority is trusted only in part
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

// pack returns a tar archive of the entries and the folders above them, without times.
func pack(entries map[string]entry) ([]byte, error) {
	for _, name := range slices.Collect(maps.Keys(entries)) {
		for above := path.Dir(name); above != "."; above = path.Dir(above) {
			entries[above] = entry{folder: true, mode: 0o755}
		}
	}
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		e := entries[name]
		header := &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(e.data)), Mode: e.mode, Uid: e.owner, Gid: e.owner}
		if e.folder {
			header.Typeflag, header.Name = tar.TypeDir, name+"/"
		}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(e.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}
