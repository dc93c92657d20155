// Package manual checks the README and the docs: their commands work as printed, and the links, files and tests that they name exist.
package manual
