// Package commandline uses the command line and a node's signals against real clusters, as an operator or a cron job does.
package commandline
