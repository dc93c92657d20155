package zone

import (
	"archive/zip"
	_ "embed" // for the database
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"sync"
	"time"
)

//go:generate install -m 644 $GOROOT/lib/time/zoneinfo.zip zoneinfo.zip
//go:embed zoneinfo.zip
var packed string

var database = sync.OnceValues(func() (*zip.Reader, error) {
	return zip.NewReader(strings.NewReader(packed), int64(len(packed)))
})

var offsetForm = regexp.MustCompile(`^[+-](0\d|1[0-4]):[0-5]\d$`)

// Load returns the zone with a name such as Asia/Shanghai, or with a fixed offset such as +08:00.
func Load(name string) (*time.Location, error) {
	if offsetForm.MatchString(name) {
		at, err := time.ParseInLocation("-07:00", name, time.UTC)
		_, offset := at.Zone()
		return time.FixedZone(name, offset), err
	}
	files, err := database()
	if err != nil {
		return nil, fmt.Errorf("read the embedded time zones: %w", err)
	}
	rules, err := fs.ReadFile(files, name)
	if err != nil {
		return nil, fmt.Errorf("no time zone is called %.64q; write a name such as Asia/Shanghai, or an offset such as +08:00", name)
	}
	return time.LoadLocationFromTZData(name, rules)
}
