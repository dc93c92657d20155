// Command orders is the application of deploy/kubernetes/orders.yaml.
package main

import (
	"flag"
	"log"
	"net/http"
	"os"
)

func main() {
	listen, draining := flag.String("listen", "", "address"), flag.String("readiness-file", "", "while it exists, /readyz fails")
	flag.Parse()
	http.HandleFunc("/healthz", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) {
		if _, err := os.Stat(*draining); err == nil {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	log.Fatal(http.ListenAndServe(*listen, nil))
}
