package programs

import (
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	cron      = "examples/frameworks/cron"
	staff     = "cluster_test/clients/libraries/staff"
	oldClient = "cluster_test/releases/testdata/client"
)

const badRelease = "cluster_test/restart/badrelease/web"

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestPrograms_OfThePresentSourcesBuild(t *testing.T) {
	tier.BuildStep(t)
	tier.Full(t)
	t.Parallel()
	for _, folder := range []string{
		"cmd/node", "cmd/quiesce", "cmd/quiesce-node", "examples/orders", "examples/frameworks/nethttp", "cluster_test/restart/rolling/app",
		"cluster_test/restart/stopping/shop", "cluster_test/restart/stopping/worker", "cluster_test/clients/libraries/shop", staff,
		cron, "examples/frameworks/outbox", badRelease,
	} {
		harness.Build(t, "", folder)
	}
	harness.BuildNode(t, true)
}

func TestPrograms_OfEarlierReleasesBuild(t *testing.T) {
	tier.BuildStep(t)
	tier.Full(t)
	t.Parallel()
	harness.Build(t, harness.Checkout(t, "51764f6"), "cmd/node")
	harness.Build(t, harness.Checkout(t, "d5a4366d"), "cmd/node")
	buildRelease(t, harness.LastRelease)
	harness.Build(t, harness.Checkout(t, harness.LastRelease), harness.LastReleaseStaff)
	harness.Build(t, harness.Checkout(t, harness.LastRelease), cron)
	harness.BuildAgainst(t, harness.Checkout(t, harness.LastRelease), oldClient)
	harness.BuildAgainst(t, harness.Checkout(t, harness.LastRelease), badRelease)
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

func TestPrograms_OfTheExtraTestsBuild(t *testing.T) {
	tier.BuildStep(t)
	tier.Extra(t)
	harness.Build(t, "", "cmd/node")
	harness.Build(t, "", "cmd/quiesce")
	harness.BuildAll(t, "examples/frameworks")

	buildRelease(t, "d5a4366d")
	buildRelease(t, harness.LastRelease)
	harness.BuildAgainst(t, harness.Checkout(t, harness.LastRelease), oldClient)
}

func buildRelease(t *testing.T, commit string) {
	sources := harness.Checkout(t, commit)
	harness.Build(t, sources, "cmd/node")
	harness.Build(t, sources, "cmd/quiesce")
}
