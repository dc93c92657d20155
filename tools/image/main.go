package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
)

func main() {
	arch := flag.String("arch", runtime.GOARCH, "architecture of the programs")
	version := flag.String("version", "latest", "tag of the image")
	out := flag.String("o", "", "file for the archive")
	onlyLayer := flag.Bool("layer", false, "print only the files, as a tar archive")
	flag.Parse()
	if err := run(flag.Args(), *arch, *version, *out, *onlyLayer); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(paths []string, arch, version, out string, onlyLayer bool) error {
	if len(paths) == 0 || onlyLayer == (out != "") {
		return errors.New("usage: image -layer | [-arch ARCH] [-version TAG] -o ARCHIVE, followed by programs and licence files")
	}
	files, err := layer(paths)
	if err != nil {
		return err
	}
	if onlyLayer {
		_, err := os.Stdout.Write(files)
		return err
	}
	dockerfile, err := os.ReadFile("Dockerfile")
	if err != nil {
		return err
	}
	config, err := settingsOf(string(dockerfile))
	if err != nil {
		return err
	}
	image, err := archive(files, config, arch, version)
	if err != nil {
		return err
	}
	return os.WriteFile(out, image, 0o644)
}
