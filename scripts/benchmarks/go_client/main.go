// This program uses the API as a controller does, and reports what it notices of restarts and failures.
//
// It prints "ready" once its 20 informers have synced and its four writers have started. A line on its standard input
// says that its server has died, and gives the address for new connections. At the end of its input, it checks its
// caches and prints a report in JSON.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	writerCount  = 4
	pollInterval = 100 * time.Millisecond
	// An informer's back-off grows to a minute.
	patience = 90 * time.Second
)

type report struct {
	// Connections is the number that the informers hold before the writers start.
	Connections int64 `json:"connections"`
	Writes      int   `json:"writes"`
	// Failures counts the failed writes by the text of their error.
	Failures     map[string]int `json:"failures"`
	LongestWrite float64        `json:"longest_write_s"`
	NewLists     int64          `json:"new_lists"`
	// Stale is how long the cache missed a change that was made just after the server's death.
	Stale float64 `json:"stale_s"`
	// Wrong is empty if the caches are right in the end.
	Wrong string `json:"wrong"`
}

func main() {
	kubeconfig := flag.String("kubeconfig", "", "the file with the credentials")
	address := flag.String("address", "", "the host and port to connect to")
	interval := flag.Duration("interval", time.Second, "the mean time from one write of a writer to its next")
	flag.Parse()

	config, err := clientcmd.BuildConfigFromFlags("", *kubeconfig)
	if err != nil {
		log.Fatal(err)
	}
	result, err := run(context.Background(), config, *address, *interval)
	if err != nil {
		log.Fatal(err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, config *rest.Config, address string, interval time.Duration) (*report, error) {
	api, err := newClient(config, address)
	if err != nil {
		return nil, err
	}
	owner := rand.String(10)
	writers := make([]*writer, writerCount)
	for i := range writers {
		writers[i], err = newWriter(ctx, api, owner)
		if err != nil {
			return nil, err
		}
	}
	informers, err := startInformers(ctx, api, owner)
	if err != nil {
		return nil, err
	}
	result := &report{Connections: api.connections.Load(), Failures: map[string]int{}}
	firstLists := api.lists.Load()

	stop := make(chan struct{})
	var writing sync.WaitGroup
	for _, w := range writers {
		writing.Go(func() { w.keepWriting(ctx, interval, stop) })
	}
	fmt.Println("ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		api.address.Store(input.Text())
		stale, err := measureStaleness(ctx, config, input.Text(), owner, informers)
		if err != nil {
			return nil, err
		}
		result.Stale = stale.Seconds()
	}
	close(stop)
	writing.Wait()

	if err := eventually(ctx, func() error { return informers.check(ctx, writers) }); err != nil {
		result.Wrong = err.Error()
	}
	result.NewLists = api.lists.Load() - firstLists
	for _, w := range writers {
		result.Writes += w.sent
		result.LongestWrite = max(result.LongestWrite, w.longest.Seconds())
		for _, failure := range w.failures {
			result.Failures[failure]++
		}
	}
	return result, nil
}

// measureStaleness creates an object over a new connection, and returns how long the cache takes to show it.
func measureStaleness(
	ctx context.Context, config *rest.Config, address, owner string, informers *informers,
) (time.Duration, error) {
	other, err := newClient(config, address)
	if err != nil {
		return 0, err
	}
	witness, err := newWriter(ctx, other, owner)
	if err != nil {
		return 0, err
	}
	created := time.Now()
	err = eventually(ctx, func() error { return informers.checkLastWrite(witness) })
	return time.Since(created), err
}

// eventually repeats a check until it passes. If it never does, the result is its last error.
func eventually(ctx context.Context, check func() error) error {
	var last error
	err := wait.PollUntilContextTimeout(ctx, pollInterval, patience, true, func(context.Context) (bool, error) {
		last = check()
		return last == nil, nil
	})
	if err != nil {
		return fmt.Errorf("after %v, %w", patience, last)
	}
	return nil
}
