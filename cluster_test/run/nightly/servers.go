package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
)

// endingSharedServers calls run, and then ends the MySQL and Redis that a plain go test has started meanwhile. If they were there
// before, they are the developer's, and stay. script is the path of services.sh.
func endingSharedServers(script string, run func() error) error {
	printed, err := exec.Command(script, "shared-dir").Output()
	if err != nil {
		return fmt.Errorf("ask %s for the folder of the shared servers: %w", script, err)
	}
	folder := strings.TrimSpace(string(printed))
	if _, err := os.Stat(folder); !errors.Is(err, fs.ErrNotExist) {
		return run()
	}
	runErr := run()
	printed, err = exec.Command(script, "down", folder).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("end the shared servers in %s: %w: %s", folder, err, printed)
	}
	return errors.Join(runErr, err)
}
