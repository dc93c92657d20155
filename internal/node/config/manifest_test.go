package config

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// The Kubernetes manifest gives each pod a valid configuration that also lists the pod's own node.
func TestManifest_ConfiguresEachPod(t *testing.T) {
	t.Parallel()
	file, err := os.Open("../../../deploy/kubernetes/nodes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var set struct {
		Kind     string
		Metadata struct{ Name string }
		Spec     struct {
			Replicas int
			Template struct {
				Spec struct {
					Containers []struct {
						Env []struct {
							Name, Value string
							ValueFrom   struct {
								FieldRef struct {
									FieldPath string `yaml:"fieldPath"`
								} `yaml:"fieldRef"`
							} `yaml:"valueFrom"`
						}
					}
				}
			}
		}
	}
	for documents := yaml.NewDecoder(file); set.Kind != "StatefulSet"; {
		if err := documents.Decode(&set); err != nil {
			t.Fatal(errors.Join(errors.New("the manifest has no StatefulSet"), err))
		}
	}
	for _, pod := range []string{set.Metadata.Name + "-0", set.Metadata.Name + "-1", set.Metadata.Name + "-2"} {
		env := map[string]string{}
		for _, v := range set.Spec.Template.Spec.Containers[0].Env {
			env[v.Name] = strings.ReplaceAll(v.Value, "$(QUIESCE_NODE_ID)", pod)
			if v.ValueFrom.FieldRef.FieldPath == "metadata.name" {
				env[v.Name] = pod
			}
		}
		cfg, err := Load(nil, func(name string) string { return env[name] }, io.Discard)
		if err != nil {
			t.Fatalf("%s: %v", pod, err)
		}
		if cfg.NodeID != pod || len(cfg.Expect) != set.Spec.Replicas {
			t.Errorf("%s is %q and expects %v", pod, cfg.NodeID, cfg.Expect)
		}
		found := false
		for _, p := range cfg.Expect {
			found = found || p.ID == pod && p.PeerAddr == cfg.PeerAddr
		}
		if !found {
			t.Errorf("%s announces %s, and is expected at another address: %v", pod, cfg.PeerAddr, cfg.Expect)
		}
	}
}
