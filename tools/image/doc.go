// Command image makes the container image of Quiesce without an engine, from programs that are built already.
//
// The image has one layer on an empty base. The archive is an OCI layout with Docker's manifest beside it, so that both
// podman load and docker load read it. The same files always give the same bytes. Authorities for TLS are Mozilla's, from
// a Go module, so that those of the building machine never get into the image.
//
// Run it in the root of the repository: it reads the image's settings from the Dockerfile.
package main
