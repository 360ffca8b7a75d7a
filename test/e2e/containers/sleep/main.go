// Command sleep waits for a number of seconds. It stands in for busybox, which the test nodes cannot pull.
package main

import (
	"log"
	"os"
	"strings"
	"time"
)

func main() {
	d, err := time.ParseDuration(strings.Join(os.Args[1:], " ") + "s")
	if err != nil {
		log.Fatal("usage: sleep SECONDS")
	}
	<-time.After(d)
}
