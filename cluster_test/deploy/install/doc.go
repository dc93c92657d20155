// Package install tries a release as its users get it, outside the checkout: the files in dist/, and the modules by
// their version from a git URL. make release builds the files and runs it. The last line is JSON.
//
// It installs nothing on the machine and tags nothing in the repository. The deb goes into a root of its own, and
// scripts/release.sh runs in a throw-away repository with the files of the working tree. Programs for other systems and
// architectures are read, but not run. It needs Linux with dpkg.
package install
