package containers

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// What the units may use. Before you add to a list, look up in systemd's manual that version 247 has it.
var (
	specifiersOf247 = []string{"%H", "%i", "%n", "%t"}
	directivesOf247 = strings.Fields(`After CapabilityBoundingSet Description Documentation DynamicUser Environment EnvironmentFile
		ExecStart KillMode LimitNOFILE LoadCredential LockPersonality MemoryDenyWriteExecute NotifyAccess PrivateDevices ProtectClock
		ProtectControlGroups ProtectHome ProtectHostname ProtectKernelLogs ProtectKernelModules ProtectKernelTunables ProtectProc
		ProtectSystem Restart RestartPreventExitStatus RestartSec RestrictAddressFamilies RestrictNamespaces RestrictRealtime
		RuntimeDirectory StartLimitIntervalSec StateDirectory StateDirectoryMode SuccessExitStatus SupplementaryGroups SystemCallArchitectures
		SystemCallFilter SetCredential TimeoutStartSec TimeoutStopSec Type UMask WantedBy Wants`)
)

var (
	unitSetting   = regexp.MustCompile(`(?m)^(\w+)=(.*)$`)
	unitSpecifier = regexp.MustCompile(`%.`)
)

func TestUnits_NeedNoNewerSystemdThanThePageSays(t *testing.T) {
	t.Parallel()
	if !strings.Contains(checks.Source(t, page), "systemd 247 or later") {
		t.Fatalf("%s does not ask for systemd 247", page)
	}
	units, err := filepath.Glob(filepath.Join(harness.Root(t), "deploy", "systemd", "*.service"))
	if err != nil || len(units) == 0 {
		t.Fatalf("no units: %v", err)
	}
	for _, path := range units {
		name := "deploy/systemd/" + filepath.Base(path)
		for _, setting := range unitSetting.FindAllStringSubmatch(checks.Source(t, name), -1) {
			if !slices.Contains(directivesOf247, setting[1]) {
				t.Errorf("%s has the directive %s", name, setting[1])
			}
			for _, specifier := range unitSpecifier.FindAllString(setting[2], -1) {
				if !slices.Contains(specifiersOf247, specifier) {
					t.Errorf("%s has the specifier %s in %s", name, specifier, setting[0])
				}
			}
		}
	}
}
