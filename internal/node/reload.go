package node

import "time"

// Reload reads the cluster key and the certificate again. What cannot be read stays as it was. The audit file and the
// files with passwords need nothing, because each use opens them anew.
func (n *Node) Reload() {
	if n.security.file != nil {
		n.security.file.Reload()
	}
	if own := n.security.own; own != nil {
		own.mu.Lock()
		own.written = time.Time{} // a copy may have the time of the file that it replaces
		own.mu.Unlock()
		_, _ = own.get() // it logs a failure
	}
	n.log.Info("reloaded the cluster key and http_tls, where configured; other settings need a restart")
}
