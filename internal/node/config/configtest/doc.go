// Package configtest has the configuration files that the tests of the node, its settings and its command share.
package configtest
