package programs

import (
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

const (
	staff     = "cluster_test/libraries/staff"
	reader    = "cluster_test/libraries/reader"
	oldClient = "cluster_test/releases/testdata/client"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestPrograms_OfThePresentSourcesBuild(t *testing.T) {
	tier.BuildStep(t)
	tier.Full(t)
	t.Parallel()
	for _, folder := range []string{
		"cmd/node", "cmd/quiesce", "cmd/quiesce-node", "examples/orders", "examples/frameworks/nethttp", "cluster_test/rolling/app",
		"cluster_test/stopping/shop", "cluster_test/stopping/worker", "cluster_test/libraries/shop", staff, reader,
	} {
		harness.Build(t, "", folder)
	}
	harness.BuildNode(t, true)
}

func TestPrograms_OfTheOldestAndTheNewestReleaseBuild(t *testing.T) {
	tier.BuildStep(t)
	tier.Full(t)
	t.Parallel()
	harness.Build(t, harness.Checkout(t, "51764f6"), "cmd/node")
	buildReleases(t, harness.LastRelease)
	harness.Build(t, harness.Checkout(t, harness.LastRelease), staff)
}

func TestPrograms_WithEarlierTypedCachesBuild(t *testing.T) {
	tier.BuildStep(t)
	tier.Full(t)
	t.Parallel()
	for _, commit := range []string{"78b3b0cc", "d2ee4c14"} {
		sources := harness.Checkout(t, commit)
		harness.Build(t, sources, staff)
		harness.BuildAgainst(t, sources, reader)
	}
}

func TestPrograms_OfOtherProjectsAreFetched(t *testing.T) {
	tier.BuildStep(t)
	tier.Full(t)
	t.Parallel()
	services.Client(t)
	services.RedisClient(t)
	services.SchemaChange(t)
	services.DumpProgram(t, "mysqldump")
	services.DumpProgram(t, "mariadb-dump")
	services.Unpacked(t, "mariadb-server")
	services.Unpacked(t, "galera-4")
	services.Unpacked(t, "nutcracker")
}

func TestPrograms_OfTheOtherReleasesAndTheExamplesBuild(t *testing.T) {
	tier.BuildStep(t)
	tier.Extra(t)
	harness.Build(t, "", "cmd/node")
	harness.Build(t, "", "cmd/quiesce")
	harness.Build(t, "", staff)
	harness.BuildAll(t, "examples/frameworks")

	buildReleases(t, "48ad541", "f84cec7", "e30e4970", "ef3ac436", "7249c6a6", "70544487", "2d8b1220", "78b3b0cc", "d2ee4c14")
	harness.Build(t, harness.Checkout(t, "70544487"), staff)
	harness.Build(t, harness.Checkout(t, "2d8b1220"), staff)
	harness.Build(t, harness.Checkout(t, "78b3b0cc"), staff)
	harness.Build(t, harness.Checkout(t, "d2ee4c14"), staff)
}

func buildReleases(t *testing.T, commits ...string) {
	for _, commit := range commits {
		sources := harness.Checkout(t, commit)
		harness.Build(t, sources, "cmd/node")
		harness.Build(t, sources, "cmd/quiesce")
		harness.BuildAgainst(t, sources, oldClient)
	}
}
