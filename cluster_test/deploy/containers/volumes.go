package containers

import (
	"encoding/base64"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// podVolume is an emptyDir if it has nothing but a name.
type podVolume struct {
	Name                  string
	PersistentVolumeClaim *struct{ ClaimName string }
	Secret                *struct {
		SecretName  string
		DefaultMode int
	}
	Projected *struct {
		DefaultMode int
		Sources     []struct{ Secret, ConfigMap *projection }
	}
}

type projection struct {
	Name  string
	Items []struct{ Key, Path string }
}

// volume returns the folder of a volume, which belongs to root and to the pod's fsGroup. Only an emptyDir can be written
// without that group. A claim keeps its folder until it is deleted.
func (k *kubelet) volume(t harness.T, p pod, name string) (dir string, complete bool) {
	v := p.Spec.Volumes[slices.IndexFunc(p.Spec.Volumes, func(v podVolume) bool { return v.Name == name })]
	owner, group, mode := p.Metadata.UID, fmt.Sprint(p.Spec.SecurityContext.FSGroup), "2775"
	if claim := v.PersistentVolumeClaim; claim != nil {
		owner = k.Must(t, `kubectl get pvc "$1" --ignore-not-found -o jsonpath='{.metadata.uid}'`, claim.ClaimName)
	} else if group == "0" {
		mode = "777"
	}
	files, fileMode, complete := k.files(t, v)
	if !complete || owner == "" {
		return "", false
	}
	dir = filepath.Join(k.Dir, "volumes", owner, name)
	k.Must(t, `install -d -g "$2" -m "$3" "$1" "$1/lost+found"`, dir, group, mode)
	for path, text := range files {
		harness.Shell{Dir: dir}.Write(t, path, text)
		k.Must(t, `chgrp "$2" "$1"; chmod "$3" "$1"`, filepath.Join(dir, path), group, fmt.Sprintf("%o", fileMode))
	}
	return dir, true
}

// files returns the content of a volume by path. It is not complete while a Secret, a ConfigMap or an entry is missing.
func (k *kubelet) files(t harness.T, v podVolume) (files map[string]string, mode int, complete bool) {
	if v.Secret != nil {
		files = k.entries(t, "secret", v.Secret.SecretName)
		return files, v.Secret.DefaultMode, files != nil
	}
	if v.Projected == nil {
		return nil, 0, true
	}
	files = map[string]string{}
	for _, source := range v.Projected.Sources {
		kind, from := "secret", source.Secret
		if from == nil {
			kind, from = "configmap", source.ConfigMap
		}
		entries := k.entries(t, kind, from.Name)
		for _, item := range from.Items {
			if files[item.Path], complete = entries[item.Key]; !complete {
				return nil, 0, false
			}
		}
	}
	return files, v.Projected.DefaultMode, true
}

// entries returns the data of a secret or a configmap, or nil if it does not exist.
func (k *kubelet) entries(t harness.T, kind, name string) map[string]string {
	var object struct{ Data map[string]string }
	if text := k.Must(t, `kubectl get "$1" "$2" --ignore-not-found -o json`, kind, name); text != "" {
		decode(t, text, &object)
	}
	if kind == "secret" {
		for key, encoded := range object.Data {
			text, err := base64.StdEncoding.DecodeString(encoded)
			if err != nil {
				t.Fatal(err)
			}
			object.Data[key] = string(text)
		}
	}
	return object.Data
}
