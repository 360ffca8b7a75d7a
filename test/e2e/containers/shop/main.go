// Command shop is the application in the manual's examples. It works for two seconds, and then fails if BROKEN is set.
// Otherwise it exits if it has an argument, such as migrate, or else answers on port 8080.
package main

import (
	"log"
	"net/http"
	"os"
	"time"
)

func main() {
	<-time.After(2 * time.Second) // long enough for the kubelet to report it as running
	if os.Getenv("BROKEN") != "" {
		log.Fatal("this release is broken")
	}
	if len(os.Args) > 1 {
		return
	}
	server := &http.Server{Addr: ":8080", Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Second}
	log.Fatal(server.ListenAndServe())
}
