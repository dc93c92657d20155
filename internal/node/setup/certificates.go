package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/util/textfile"
)

// The user of the systemd unit can read only the files that the unit names, because systemd gives it copies of those. The packages
// cannot know the files of TLS, so a service's folder gets a drop-in that adds them to the unit.
const (
	// DropInFile is the name of that drop-in.
	DropInFile = "tls.conf"
	// DropInDir is where systemd looks for it.
	DropInDir = "/etc/systemd/system/quiesce-node.service.d"

	dropInHead = "# This gives the service its files for TLS. It needs a link in " + DropInDir + ".\n[Service]\n"
)

// dirMark stands for the configuration's folder while a URL is written. It needs no escape.
const dirMark = "FOLDER-OF-THE-CONFIGURATION"

// Copy is a file that an address names, and that a node's folder gets a copy of.
type Copy struct {
	From string // a path
	Name string // in the folder
}

// Copies returns the files that the server's address names.
func (a Addition) Copies() []Copy { return a.copies }

// referToCopies notes the files of an address, and returns its encryption with the paths of their copies.
func (a *Addition) referToCopies(e address.Encryption) address.Encryption {
	copyOf := func(path, role string) string {
		if path == "" || e.Mode <= address.Disabled { // then nobody reads the file
			return ""
		}
		name := a.passwordName + "." + role + ".pem"
		a.copies = append(a.copies, Copy{From: path, Name: name})
		return dirMark + "/" + name
	}

	e.CA = copyOf(e.CA, "ca")
	e.Cert = copyOf(e.Cert, "cert")
	e.Key = copyOf(e.Key, "key")
	return e
}

// storeCopies writes the copies into a folder, in place of any others with their names.
func (a Addition) storeCopies(dir string, service bool) error {
	for _, c := range a.copies {
		content, err := textfile.Read(c.From, address.PEMBytesMax)
		if err != nil {
			return err
		}
		if err := replace(filepath.Join(dir, c.Name), string(content)); err != nil {
			return err
		}
	}

	if !service || len(a.copies) == 0 {
		return nil
	}
	return a.extendDropIn(filepath.Join(dir, DropInFile))
}

func (a Addition) extendDropIn(path string) error {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		content = []byte(dropInHead)
	} else if err != nil {
		return err
	}

	text := strings.TrimSuffix(string(content), "\n") + "\n"
	for _, c := range a.copies {
		line := fmt.Sprintf("LoadCredential=%[1]s:%[2]s/%[1]s\n", c.Name, ServiceDir)
		if !strings.Contains(text, line) {
			text += line
		}
	}
	return replace(path, text)
}

// HasDropIn reports whether a configuration has a drop-in for the systemd unit beside it.
func HasDropIn(configPath string) bool {
	_, err := os.Stat(filepath.Join(filepath.Dir(configPath), DropInFile))
	return err == nil
}

// IsForService reports whether a configuration with this data_dir is one for the systemd unit.
func IsForService(dataDir string) bool { return dataDir == serviceData }
