package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
)

// As in a real controller, most of these resources are quiet, so their watches resume from an old resource version.
var resourcesByGroup = map[string][]string{
	"": {
		"configmaps", "limitranges", "namespaces", "nodes", "persistentvolumeclaims", "persistentvolumes", "pods",
		"resourcequotas", "secrets", "serviceaccounts", "services",
	},
	"apps":                {"daemonsets", "deployments", "replicasets", "statefulsets"},
	"batch":               {"cronjobs", "jobs"},
	"coordination.k8s.io": {"leases"},
	"discovery.k8s.io":    {"endpointslices"},
	"networking.k8s.io":   {"ingresses"},
}

type informer struct {
	cache.SharedInformer
	resource schema.GroupVersionResource
	selector string
}

type informers struct {
	api        *client
	byResource map[string]*informer
}

// startInformers returns when all informers have synced. Of the ConfigMaps, they see only those of one owner.
func startInformers(ctx context.Context, api *client, owner string) (*informers, error) {
	all := &informers{api: api, byResource: map[string]*informer{}}
	selectors := map[string]string{"configmaps": "owner=" + owner}
	for group, names := range resourcesByGroup {
		for _, name := range names {
			resource := schema.GroupVersionResource{Group: group, Version: "v1", Resource: name}
			all.byResource[name] = newInformer(api, resource, selectors[name])
			go all.byResource[name].RunWithContext(ctx)
		}
	}
	return all, eventually(ctx, all.checkWatching)
}

// newInformer does without the package dynamicinformer, which imports every typed client and takes minutes to build.
func newInformer(api *client, resource schema.GroupVersionResource, selector string) *informer {
	objects := api.forInformers.Resource(resource)
	source := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			options.LabelSelector = selector
			return objects.List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			options.LabelSelector = selector
			return objects.Watch(ctx, options)
		},
	}
	return &informer{cache.NewSharedInformer(source, &unstructured.Unstructured{}, 0), resource, selector}
}

// check fails unless every cache equals a fresh list and shows the writers' acknowledged writes.
func (all *informers) check(ctx context.Context, writers []*writer) error {
	// An informer that is backing off may have the right objects, but its next list has yet to be counted.
	if err := all.checkWatching(); err != nil {
		return err
	}
	for _, w := range writers {
		if err := all.checkLastWrite(w); err != nil {
			return err
		}
	}
	for _, each := range all.byResource {
		if err := each.checkObjects(ctx, all.api); err != nil {
			return err
		}
	}
	return nil
}

func (all *informers) checkWatching() error {
	for name, each := range all.byResource {
		if !each.HasSynced() {
			return fmt.Errorf("the informer of %s has not synced", name)
		}
	}
	if open := int(all.api.watches.Load()); open != len(all.byResource) {
		return fmt.Errorf("%d of %d informers are watching", open, len(all.byResource))
	}
	// A new watch may still end with 410. client-go also lists again if an empty watch ends within a second.
	if time.Since(all.api.lastWatch.Load().(time.Time)) < time.Second {
		return errors.New("a watch has only just begun")
	}
	return nil
}

func (all *informers) checkLastWrite(w *writer) error {
	cached, exists, err := all.byResource["configmaps"].GetStore().GetByKey("default/" + w.name)
	if err != nil {
		return err
	}
	if !exists {
		return fmt.Errorf("the cache lacks %s", w.name)
	}
	text, _, err := unstructured.NestedString(cached.(*unstructured.Unstructured).Object, "data", "number")
	if err != nil {
		return err
	}
	// The number may be higher, because a failed write may have had its effect.
	if number, err := strconv.Atoi(text); err != nil || number < w.acknowledged {
		return fmt.Errorf("the cache has %q for %s, but %d was acknowledged", text, w.name, w.acknowledged)
	}
	return nil
}

func (i *informer) checkObjects(ctx context.Context, api *client) error {
	list, err := dynamic.New(api.plain).Resource(i.resource).List(ctx, metav1.ListOptions{LabelSelector: i.selector})
	if err != nil {
		return err
	}
	listed := map[cache.ObjectName]string{}
	for _, object := range list.Items {
		listed[cache.MetaObjectToName(&object)] = object.GetResourceVersion()
	}
	cached := map[cache.ObjectName]string{}
	for _, item := range i.GetStore().List() {
		object := item.(metav1.Object)
		cached[cache.MetaObjectToName(object)] = object.GetResourceVersion()
	}
	if !maps.Equal(cached, listed) {
		return fmt.Errorf("the cache of %s has %v, but the server has %v", i.resource.Resource, cached, listed)
	}
	return nil
}
