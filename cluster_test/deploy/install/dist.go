package install

import (
	"debug/buildinfo"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const page = "docs/install.md"

var (
	targets  = []string{"linux_amd64", "linux_arm64", "darwin_amd64", "darwin_arm64"}
	programs = []string{"quiesce", "quiesce-node"}
)

// format is one kind of file in dist/.
type format struct {
	unpack   string // script that unpacks $1 into the present folder
	programs string // their folder
	more     []string
}

var packaged = []string{"usr/lib/systemd/system/quiesce-node.service", "etc/quiesce/node.yaml", "usr/share/quiesce/monitoring/alerts.yaml",
	"usr/lib/systemd/system/quiesce-agent.service", "usr/share/doc/quiesce/THIRD-PARTY-LICENSES"}

// skopeo checks all digests while it copies. It reads the archive once as Podman does, and once as Docker does.
const unpackImage = `skopeo --insecure-policy copy --quiet "oci-archive:$1" dir:oci
	skopeo --insecure-policy copy --quiet "docker-archive:$1" dir:docker
	test "$(skopeo inspect --format '{{.Os}}_{{.Architecture}}' "oci-archive:$1")" = "$2"
	test "$(skopeo inspect --config --format '{{.Config.User}}' "oci-archive:$1")" = 65532:65532
	layer=$(skopeo inspect --format '{{range .Layers}}{{.}}{{end}}' dir:oci)
	bsdtar -xf "oci/${layer#sha256:}"`

var formats = map[string]format{
	"tar.gz":  {`bsdtar -xf "$1"`, ".", []string{"LICENSE", "THIRD-PARTY-LICENSES", "deploy/systemd/quiesce-node.service", page}},
	"deb":     {`dpkg-deb -x "$1" .`, "usr/bin", packaged},
	"rpm":     {`bsdtar -xf "$1"`, "usr/bin", packaged},
	"oci.tar": {unpackImage, "usr/local/bin", []string{"etc/ssl/certs/ca-certificates.crt", "usr/share/doc/quiesce/THIRD-PARTY-LICENSES"}},
}

// dist is the folder with the files of a release.
type dist struct {
	harness.Shell
	files   []string
	version string
}

func readDist(t harness.T) dist {
	d := dist{Shell: harness.Shell{Dir: filepath.Join(harness.Root(t), "dist")}}
	names := d.Must(t, "ls")
	version := regexp.MustCompile(`quiesce_(.*)_linux_`).FindStringSubmatch(names)
	if version == nil {
		t.Fatal("dist/ has no release: run make release")
	}
	d.files, d.version = strings.Fields(names), version[1]
	return d
}

func (d dist) path(target, suffix string) string {
	return filepath.Join(d.Dir, "quiesce_"+d.version+"_"+target+"."+suffix)
}

func (d dist) checksums(t harness.T) {
	if n := strings.Count(d.Must(t, checks.Printed(t, page, "checksums.txt")), ": OK"); n != len(d.files)-1 {
		t.Errorf("%d checksums for %v", n, d.files)
	}
}

// contents checks that all formats have the same programs, which need no C library.
func (d dist) contents(t harness.T, target string) {
	sums := map[string]bool{}
	for suffix, f := range formats {
		if suffix != "tar.gz" && !strings.HasPrefix(target, "linux") {
			continue
		}
		s := harness.Shell{Dir: t.TempDir()}
		s.Must(t, f.unpack, d.path(target, suffix), target)
		s.Must(t, `ls "$@"`, f.more...)
		sums[s.Must(t, `cd "$1"; test -x quiesce; test -x quiesce-node; sha256sum quiesce quiesce-node`, f.programs)] = true
		for _, name := range programs {
			info, err := buildinfo.ReadFile(filepath.Join(s.Dir, f.programs, name))
			if err != nil {
				t.Fatal(err)
			}
			built := map[string]string{}
			for _, setting := range info.Settings {
				built[setting.Key] = setting.Value
			}
			if built["GOOS"]+"_"+built["GOARCH"] != target || built["CGO_ENABLED"] != "0" || info.Path != module+"/cmd/"+name {
				t.Errorf("%s in the %s is %s, built with %v", name, suffix, info.Path, built)
			}
		}
	}
	if len(sums) != 1 {
		t.Errorf("the programs differ: %q", slices.Collect(maps.Keys(sums)))
	}
}
