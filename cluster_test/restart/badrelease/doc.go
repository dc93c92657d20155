// Package badrelease rolls out releases that answer with errors, and harmless ones that look like them, with real processes and the
// default times. The program is in the folder web. Each case has its own cluster, a shell loop as the supervisor of each instance, and
// callers that follow the readiness probes.
package badrelease
