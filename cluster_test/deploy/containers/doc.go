// Package containers tries deploy/compose, deploy/kubernetes and deploy/helm with the real image, but without an engine.
// scripts/containers.sh builds the image, and runs this suite as root in namespaces of its own. The last line is JSON.
//
// docker-compose reads its file, and kube-apiserver, the controllers, kubectl and helm are real. This package stands in for
// the engine, the scheduler and the kubelet: it runs each container's command with its variables and volumes in a
// read-only chroot of the image, as the image's user. Each container gets an address of loopback, which replaces
// 0.0.0.0 in its settings.
//
// So it does not show that the Dockerfile builds, or that the images of MySQL and Redis take their settings: the servers
// of the tests replace them.
package containers
