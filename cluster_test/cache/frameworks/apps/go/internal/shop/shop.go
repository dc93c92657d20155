// Package shop has what the applications in Go share: their settings, and their web server.
package shop

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"time"
	_ "time/tzdata" // the machine need not have the zone
)

// DSN returns the address of MySQL, whose times are those of Shanghai.
func DSN() string {
	return "app:app@tcp(127.0.0.1:" + os.Getenv("PRIMARY_PORT") + ")/shop?parseTime=true&loc=Asia%2FShanghai"
}

// Page returns the answer to a request.
type Page func(*http.Request) (any, error)

// Serve answers with the JSON of some pages until the process ends. For the error notFound, it answers "not found".
func Serve(pages map[string]Page, notFound error) error {
	routes := http.NewServeMux()
	for pattern, page := range pages {
		routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			answer, err := page(r)
			if errors.Is(err, notFound) {
				answer = "not found"
			} else if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			_ = json.NewEncoder(w).Encode(answer) // the client notices a failure
		})
	}
	server := http.Server{Addr: os.Getenv("SITE_ADDRESS"), Handler: routes, ReadHeaderTimeout: time.Minute}
	return server.ListenAndServe()
}
