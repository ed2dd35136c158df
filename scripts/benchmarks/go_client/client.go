package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
)

// A client is one transport of client-go, with counters of what it does.
type client struct {
	// The requests of forInformers are counted, and those of plain are not. Both share their connections.
	plain        rest.Interface
	forInformers dynamic.Interface
	transport    http.RoundTripper

	address     atomic.Value // where new connections go
	connections atomic.Int64 // open now
	watches     atomic.Int64 // open now
	lastWatch   atomic.Value // when the newest watch began
	lists       atomic.Int64
}

func newClient(config *rest.Config, address string) (*client, error) {
	c := &client{}
	c.address.Store(address)
	c.lastWatch.Store(time.Now())

	config = dynamic.ConfigFor(config)
	config.QPS = -1
	config.Dial = c.dial
	var err error
	c.transport, err = rest.TransportFor(config)
	if err != nil {
		return nil, err
	}
	c.plain, err = rest.UnversionedRESTClientForConfigAndClient(config, &http.Client{Transport: c.transport})
	if err != nil {
		return nil, err
	}
	c.forInformers, err = dynamic.NewForConfigAndClient(config, &http.Client{Transport: c})
	return c, err
}

func (c *client) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	// These are client-go's own settings.
	dialer := net.Dialer{Timeout: 30 * time.Second, KeepAlive: 30 * time.Second}
	conn, err := dialer.DialContext(ctx, network, c.address.Load().(string))
	if err != nil {
		return nil, err
	}
	return countedConn{conn, hold(&c.connections)}, nil
}

// RoundTrip counts the lists and watches that a server accepts. A watch that begins with all objects is a list too.
func (c *client) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := c.transport.RoundTrip(request)
	if err != nil || response.StatusCode != http.StatusOK {
		return response, err
	}
	query := request.URL.Query()
	isWatch := query.Get("watch") == "true"
	isFirstPage := !isWatch && !query.Has("continue")
	if isFirstPage || query.Get("sendInitialEvents") == "true" {
		c.lists.Add(1)
	}
	if isWatch {
		c.lastWatch.Store(time.Now())
		response.Body = countedBody{response.Body, hold(&c.watches)}
	}
	return response, nil
}

// hold adds one to a counter until the returned function is called.
func hold(counter *atomic.Int64) (release func()) {
	counter.Add(1)
	return sync.OnceFunc(func() { counter.Add(-1) })
}

type countedConn struct {
	net.Conn
	release func()
}

func (c countedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

type countedBody struct {
	io.ReadCloser
	release func()
}

func (b countedBody) Close() error {
	b.release()
	return b.ReadCloser.Close()
}
