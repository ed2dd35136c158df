package main

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/wait"
)

const configMapsPath = "/api/v1/namespaces/default/configmaps"

// These parts of an error differ between failures of the same kind: the request's URL, and a connection's two ends.
var particulars = regexp.MustCompile(`Patch "\S+": | \S+->\S+\d`)

// A writer counts upwards in a ConfigMap of its own. Its fields may be read once keepWriting has returned.
type writer struct {
	api          *client
	name         string
	sent         int
	acknowledged int // the last number that a server acknowledged
	longest      time.Duration
	failures     []string
}

func newWriter(ctx context.Context, api *client, owner string) (*writer, error) {
	name := "writer-" + rand.String(10)
	body := fmt.Appendf(nil, `{"metadata": {"name": %q, "labels": {"owner": %q}}, "data": {"number": "0"}}`, name, owner)
	if err := api.plain.Post().AbsPath(configMapsPath).Body(body).Do(ctx).Error(); err != nil {
		return nil, fmt.Errorf("cannot create a ConfigMap: %w", err)
	}
	return &writer{api: api, name: name}, nil
}

// keepWriting writes at random intervals, so that the writers do not run in step. It finishes its last write.
func (w *writer) keepWriting(ctx context.Context, interval time.Duration, stop <-chan struct{}) {
	wait.JitterUntil(func() { w.write(ctx) }, interval/2, 2, false, stop)
}

// write has no deadline, and does not retry after a Retry-After as client-go would. As in every Go program, the
// transport still repeats a request if it knows that the server has not begun it, for example from a GOAWAY.
func (w *writer) write(ctx context.Context) {
	w.sent++
	body := fmt.Appendf(nil, `{"data": {"number": "%d"}}`, w.sent)
	request := w.api.plain.Patch(types.MergePatchType).AbsPath(configMapsPath, w.name).Body(body).MaxRetries(0)
	began := time.Now()
	err := request.Do(ctx).Error()
	w.longest = max(w.longest, time.Since(began))
	if err != nil {
		w.failures = append(w.failures, particulars.ReplaceAllString(err.Error(), ""))
		return
	}
	w.acknowledged = w.sent
}
