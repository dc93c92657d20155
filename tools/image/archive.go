package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

const mediaType = "application/vnd.oci.image."

type object = map[string]any

// settings is the part of an image's configuration that says how to run it.
type settings struct {
	User         string
	Env, Cmd     []string
	ExposedPorts map[string]struct{}
	Labels       map[string]string
}

// settingsOf reads the last stage of a Dockerfile. It refuses instructions that the archive would lack.
func settingsOf(dockerfile string) (settings, error) {
	s := settings{ExposedPorts: map[string]struct{}{}}
	_, stage, found := strings.Cut(dockerfile, "\nFROM scratch\n")
	if !found {
		return s, errors.New("the Dockerfile has no stage FROM scratch")
	}
	for line := range strings.Lines(stage) {
		switch instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " "); instruction {
		case "", "#", "COPY":
		case "ENV":
			s.Env = append(s.Env, strings.Fields(rest)...)
		case "USER":
			s.User = rest
		case "EXPOSE":
			for _, port := range strings.Fields(rest) {
				s.ExposedPorts[port+"/tcp"] = struct{}{}
			}
		case "CMD":
			if err := json.Unmarshal([]byte(rest), &s.Cmd); err != nil {
				return s, fmt.Errorf("CMD in the Dockerfile must be a JSON list: %w", err)
			}
		default:
			return s, fmt.Errorf("the Dockerfile has %s, which tools/image does not know", instruction)
		}
	}
	return s, nil
}

// archive returns the image quiesce:version.
func archive(layer []byte, s settings, arch, version string) ([]byte, error) {
	entries := map[string]entry{"oci-layout": file(encode(object{"imageLayoutVersion": "1.0.0"}))}
	add := func(kind string, data []byte) (descriptor object, path string) {
		sum := fmt.Sprintf("%x", sha256.Sum256(data))
		path = "blobs/sha256/" + sum
		entries[path] = file(data)
		return object{"mediaType": mediaType + kind, "digest": "sha256:" + sum, "size": len(data)}, path
	}
	s.Labels = map[string]string{"org.opencontainers.image.version": version, "org.opencontainers.image.licenses": "Apache-2.0"}
	files, filesPath := add("layer.v1.tar", layer)
	config, configPath := add("config.v1+json", encode(object{"os": "linux", "architecture": arch, "config": s,
		"rootfs": object{"type": "layers", "diff_ids": []any{files["digest"]}}}))
	manifest, _ := add("manifest.v1+json", encode(object{"schemaVersion": 2, "mediaType": mediaType + "manifest.v1+json", "config": config, "layers": []object{files}}))
	name := "quiesce:" + version
	manifest["annotations"] = object{"org.opencontainers.image.ref.name": name, "io.containerd.image.name": name}
	entries["index.json"] = file(encode(object{"schemaVersion": 2, "manifests": []object{manifest}}))
	entries["manifest.json"] = file(encode([]object{{"Config": configPath, "RepoTags": []string{name}, "Layers": []string{filesPath}}}))
	return pack(entries)
}

func encode(v any) []byte {
	text, _ := json.Marshal(v) // texts, numbers, lists and maps cannot fail
	return text
}
