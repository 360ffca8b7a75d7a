//go:build unix

// Command observer stands for a server with a worker process, and prints each signal that one of them receives.
//
//	observer FILE
//
// The worker prints "ready", and finishes soon after FILE exists. SIGTERM kills it. The server survives every signal,
// and waits for the worker. It exits with code 7 if the worker has finished, and otherwise with code 1.
package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

const (
	exitFinished = 7
	// lastWork is how long the worker continues once the file exists, so that a late signal is observed too.
	lastWork = 400 * time.Millisecond
	// lifetime ends a worker whose test has failed.
	lifetime = 5 * time.Minute
	poll     = 10 * time.Millisecond
)

func main() {
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)
	if len(os.Args) > 2 {
		os.Exit(work(os.Args[1], signals))
	}
	os.Exit(serve(os.Args[1], signals))
}

func serve(file string, signals <-chan os.Signal) int {
	awaitIdleParent()
	worker := exec.CommandContext(context.Background(), os.Args[0], file, "worker")
	worker.Stdout = os.Stdout
	exit := make(chan int)
	go func() {
		if worker.Run() == nil {
			exit <- exitFinished
			return
		}
		awaitLastWork(file) // the signal that killed the worker can still be on its way to the server
		exit <- 1
	}()
	for {
		select {
		case sig := <-signals:
			report("server", sig)
		case code := <-exit:
			return code
		}
	}
}

// awaitLastWork returns some time after a file exists, and at the latest after the lifetime.
func awaitLastWork(file string) {
	for began := time.Now(); time.Since(began) < lifetime; <-time.After(poll) {
		if _, err := os.Stat(file); err == nil {
			break
		}
	}
	<-time.After(lastWork)
}

// awaitIdleParent gives a wrapper such as npm the time to install its signal handlers, which it does after the start.
func awaitIdleParent() {
	for {
		stat, _ := os.ReadFile("/proc/" + strconv.Itoa(os.Getppid()) + "/stat")
		if !bytes.Contains(stat, []byte(") R ")) {
			return
		}
		<-time.After(poll)
	}
}

func work(file string, signals <-chan os.Signal) int {
	fmt.Println("ready")
	finished := make(chan struct{})
	go func() {
		awaitLastWork(file)
		close(finished)
	}()
	for {
		select {
		case sig := <-signals:
			report("worker", sig)
			if sig == syscall.SIGTERM {
				return 1
			}
		case <-finished:
			fmt.Println("finished")
			return 0
		}
	}
}

// report omits the signals that the kernel and the Go runtime send in normal operation.
func report(who string, sig os.Signal) {
	if sig != syscall.SIGCHLD && sig != syscall.SIGURG {
		fmt.Printf("%s: %s\n", who, sig)
	}
}
