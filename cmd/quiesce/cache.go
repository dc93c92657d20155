package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
)

func (c *cli) cacheCommand() *cobra.Command {
	return group("cache", "Cache a MySQL table in Redis, and keep it up to date", c.cacheSurvey(), c.cacheAdd(), c.cacheAdopt(), c.cacheStatus(),
		c.cacheShow(), c.cacheWait(), c.cacheRepair(), c.cacheRm())
}

// onlyServer returns the requested server or, without a name, the only one that the nodes have.
func onlyServer(what, asked string, servers []api.Server) (api.Server, error) {
	names := make([]string, len(servers))
	for i, p := range servers {
		names[i] = p.Name
	}
	switch {
	case len(names) == 0:
		return api.Server{}, usage("the nodes have no %[1]s: add one under %[1]ss in their configuration, see docs/configuration.md", what)
	case asked != "" && !slices.Contains(names, asked):
		return api.Server{}, usage("--%s: the nodes have no %s %q; they have %s", what, what, asked, strings.Join(names, ", "))
	case asked == "" && len(names) > 1:
		return api.Server{}, usage("choose with --%s: the nodes have %s", what, strings.Join(names, ", "))
	}
	return servers[max(0, slices.Index(names, asked))], nil
}
