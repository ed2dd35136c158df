// This program sends one kind of request for many pods as fast as a server responds, and prints what that took in JSON.
//
// It uses client-go as Kubernetes' own components do: all clients share one HTTP/2 connection, and pods travel as
// Protobuf. It leaves out the generated clientset, which makes the same calls but takes minutes to compile.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

const (
	labelPatch = `{"metadata":{"labels":{"patched":"yes"}}}`
	timeout    = 5 * time.Minute
)

type report struct {
	// Took and CPU leave out the start of the program and the TLS handshake.
	Took float64 `json:"took_s"`
	CPU  float64 `json:"cpu_s"`
}

func main() {
	server := flag.String("server", "", "the URL of the API server, whose certificate is not checked")
	token := flag.String("token", "", "the bearer token")
	namespace := flag.String("namespace", "default", "the namespace of the pods")
	verb := flag.String("verb", "create", "create, get or patch")
	prefix := flag.String("prefix", "pod-", "a pod's name is this and its number")
	count := flag.Int("count", 1000, "the number of pods")
	clients := flag.Int("clients", 32, "the number of requests in flight")
	flag.Parse()

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	api, err := connect(ctx, *server, *token)
	if err != nil {
		log.Fatal(err)
	}
	names := make(chan string, *count)
	for number := range *count {
		names <- fmt.Sprint(*prefix, number)
	}
	close(names)

	began := time.Now()
	used := cpuTime()
	var sending sync.WaitGroup
	for range *clients {
		sending.Go(func() {
			for name := range names {
				request := newRequest(api, *verb, name).Namespace(*namespace).Resource("pods")
				if err := request.Do(ctx).Into(&corev1.Pod{}); err != nil {
					log.Fatalf("cannot %s the pod %s: %v", *verb, name, err)
				}
			}
		})
	}
	sending.Wait()
	result := report{Took: time.Since(began).Seconds(), CPU: (cpuTime() - used).Seconds()}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		log.Fatal(err)
	}
}

// connect returns a client whose connection is open. Otherwise each of the first requests would open its own.
func connect(ctx context.Context, server, token string) (rest.Interface, error) {
	scheme := runtime.NewScheme()
	if err := corev1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	config := &rest.Config{
		Host:            server,
		APIPath:         "/api",
		BearerToken:     token,
		QPS:             -1,
		TLSClientConfig: rest.TLSClientConfig{Insecure: true},
		ContentConfig: rest.ContentConfig{
			ContentType:          runtime.ContentTypeProtobuf,
			GroupVersion:         &corev1.SchemeGroupVersion,
			NegotiatedSerializer: serializer.NewCodecFactory(scheme).WithoutConversion(),
		},
	}
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return protocolCheck{next} })
	api, err := rest.RESTClientFor(config)
	if err != nil {
		return nil, err
	}
	if err := api.Get().Resource("namespaces").Name("default").Do(ctx).Error(); err != nil {
		return nil, fmt.Errorf("cannot connect: %w", err)
	}
	return api, nil
}

func newRequest(api rest.Interface, verb, name string) *rest.Request {
	switch verb {
	case "create":
		return api.Post().Body(newPod(name))
	case "get":
		return api.Get().Name(name)
	case "patch":
		return api.Patch(types.MergePatchType).Name(name).Body([]byte(labelPatch))
	}
	log.Fatalf("unknown verb %q", verb)
	return nil
}

// newPod returns the same pod as the benchmark's Python client sends.
func newPod(name string) *corev1.Pod {
	requests := corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse("10m"),
		corev1.ResourceMemory: resource.MustParse("16Mi"),
	}
	container := corev1.Container{
		Name:      "web",
		Image:     "nginx",
		Ports:     []corev1.ContainerPort{{ContainerPort: 80}},
		Resources: corev1.ResourceRequirements{Requests: requests},
	}
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{container}},
	}
}

// A protocolCheck fails a request that fell back to HTTP/1.1 or JSON, because its figures would have the wrong title.
type protocolCheck struct {
	next http.RoundTripper
}

func (p protocolCheck) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := p.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	contentType := response.Header.Get("Content-Type")
	isSuccess := response.StatusCode < http.StatusMultipleChoices
	if isSuccess && (response.ProtoMajor != 2 || contentType != runtime.ContentTypeProtobuf) {
		response.Body.Close()
		return nil, fmt.Errorf("the server responded with %s over %s", contentType, response.Proto)
	}
	return response, nil
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
