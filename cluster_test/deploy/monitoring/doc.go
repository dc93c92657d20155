// Package monitoring tries deploy/monitoring with a real Prometheus and Alertmanager on loopback, on a secured cluster
// of three nodes. make monitoring gets the programs and runs it. The last line is JSON.
//
// It changes only addresses and folders in the shipped files and in the commands of docs/monitoring.md, so it waits as
// long for an alert as an operator would. No Grafana takes part: the dashboard's queries go to Prometheus.
//
// The package's tests need no server. They compare the files with each other and with the sources, and write
// deploy/monitoring/metrics.md.
package monitoring
