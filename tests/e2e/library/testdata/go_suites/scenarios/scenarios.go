// Package scenarios has the tests that two packages run side by side. test_go_projects.py copies it into the example.
package scenarios

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"shop.example/operator/api"
	v1 "shop.example/operator/api/v1"
	"shop.example/operator/api/v1alpha1"
	"shop.example/operator/internal/kubette"
)

var ctx = context.Background()

// Fixture is a cluster with the operator. Its one client is used through all rollbacks.
type Fixture struct {
	Clean    *kubette.Checkpoint
	cluster  *kubette.Cluster
	operator *kubette.Program
	client   client.Client
}

// SetUp returns when the operators of both packages run.
func SetUp(t kubette.T) *Fixture {
	f := &Fixture{cluster: kubette.Start(t, kubette.Workers(0))}
	f.cluster.Apply(t, "config/crd/bases")
	f.operator = f.cluster.SpawnWith(t, kubette.SpawnOptions{Webhooks: []string{"config/webhook"}}, "bin/manager")
	f.Clean = f.cluster.Checkpoint(t)
	config, err := clientcmd.BuildConfigFromFlags("", f.cluster.Kubeconfig)
	must(t, err)
	f.client, err = client.New(config, client.Options{Scheme: api.NewScheme()})
	must(t, err)

	f.announce(t, "ready")
	await(t, "the other package", func() bool {
		ready, _ := filepath.Glob(filepath.Join(os.Getenv("MEETING_POINT"), "ready-*"))
		return len(ready) == 2
	})
	return f
}

func (f *Fixture) announce(t kubette.T, state string) {
	path := filepath.Join(os.Getenv("MEETING_POINT"), state+"-"+f.cluster.Name)
	must(t, os.WriteFile(path, []byte(f.cluster.Server), 0o644))
}

func (f *Fixture) Crash(t kubette.T) {
	crash := f.operator.KillAfter(t, kubette.Write{Verb: "create", Resource: "secrets"})
	f.createShop(t)
	crash.Wait(t)
	f.Webhooks(t) // The operator may still be restarting.
	await(t, "the settings", func() bool { return f.client.Get(ctx, key("books-settings"), &corev1.ConfigMap{}) == nil })
}

func (f *Fixture) Renewal(t kubette.T) {
	f.createShop(t)
	await(t, "the shop", func() bool {
		shop := &v1.Shop{}
		return f.client.Get(ctx, key("books"), shop) == nil && shop.Status.Phase == "Ready"
	})
	first := f.password(t)
	f.cluster.Step(t, 31*24*time.Hour)
	await(t, "a new password", func() bool { return f.password(t) != first })
	f.Webhooks(t)
}

func (f *Fixture) Webhooks(t kubette.T) {
	err := f.client.Create(ctx, &v1.Shop{ObjectMeta: named("blank")})
	if err == nil || !strings.Contains(err.Error(), "a shop needs a title") {
		t.Fatalf("a shop without a title gave: %v", err)
	}
	must(t, f.client.Create(ctx, &v1alpha1.Shop{ObjectMeta: named("toys"), Spec: v1alpha1.ShopSpec{Name: "Toys"}}))
	shop := &v1.Shop{}
	must(t, f.client.Get(ctx, key("toys"), shop))
	if want := (v1.ShopSpec{Title: "Toys", Currency: "EUR"}); shop.Spec != want {
		t.Fatalf("got %+v, want %+v", shop.Spec, want)
	}
}

// Hang waits to be killed, with a moved clock and a paused operator.
func (f *Fixture) Hang(t kubette.T) {
	f.cluster.Step(t, 31*24*time.Hour)
	f.operator.Pause(t)
	f.announce(t, "hanging")
	time.Sleep(time.Hour)
}

// createShop fails unless a rollback has removed the shop of the test before.
func (f *Fixture) createShop(t kubette.T) {
	must(t, f.client.Create(ctx, &v1.Shop{ObjectMeta: named("books"), Spec: v1.ShopSpec{Title: "Books"}}))
}

func (f *Fixture) password(t kubette.T) string {
	secret := &corev1.Secret{}
	must(t, f.client.Get(ctx, key("books-password"), secret))
	return string(secret.Data["password"])
}

func named(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "default", Name: name} }

func key(name string) client.ObjectKey { return client.ObjectKey{Namespace: "default", Name: name} }

func await(t kubette.T, what string, isReached func() bool) {
	t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !isReached(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain for %s", what)
		}
	}
}

func must(t kubette.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}
