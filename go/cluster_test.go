package kubette

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

// When the ConfigMap "order" appears, this operator creates a Secret and then a ConfigMap.
const operator = `
echo "started with $GREETING"
until kubectl get configmap order; do sleep 0.1; done
kubectl create secret generic first
kubectl create configmap second
exec sleep 1000`

const widgets = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.test.example}
spec:
  group: test.example
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
{apiVersion: test.example/v1, kind: Widget, metadata: {name: one}}
`

func TestOnARealCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("it boots a cluster")
	}
	var kubeconfig string
	t.Cleanup(func() {
		if exists(kubeconfig) {
			t.Errorf("%s is left", kubeconfig)
		}
	})
	t.Setenv("KUBETTE_FAIL_ON_CAVEATS", "true,-StandInImage")
	c := Start(t, Workers(0))
	kubeconfig = c.Kubeconfig
	op := c.SpawnWith(t, SpawnOptions{Name: "operator", Env: []string{"GREETING=hello"}}, "sh", "-c", operator)
	clean := c.Checkpoint(t)

	order := func(t T) { c.Kubectl(t, "create", "configmap", "order") }
	awaitSecond := func(t T) { c.Kubectl(t, "wait", "--for=create", "configmap/second", "--timeout=1m") }
	has := func(t T, object string) bool { return c.Kubectl(t, "get", object, "--ignore-not-found") != "" }

	t.Run("a crashed program is restarted", func(t *testing.T) {
		clean.RollbackAfter(t)
		crash := op.KillAfter(t, Write{Verb: "create", Resource: "secrets"})
		order(t)
		if proof := crash.Wait(t); !strings.Contains(proof, "SIGKILL") {
			t.Errorf("the proof is %q", proof)
		}
		awaitSecond(t)
		if starts := strings.Count(op.Output(t), "started with hello"); starts != 2 {
			t.Errorf("it was started %d times, want 2", starts)
		}
		op.Stop(t) // The rollback starts it again.
	})

	t.Run("a failed write is not carried out", func(t *testing.T) {
		clean.RollbackAfter(t)
		if has(t, "secret/first") {
			t.Fatal("the Secret has survived the rollback")
		}
		op.Fail(t, Write{Object: "first"}, InternalError)
		order(t)
		awaitSecond(t)
		if has(t, "secret/first") {
			t.Error("the Secret exists")
		}
	})

	t.Run("a fault that never hits fails its test", func(t *testing.T) {
		wantFailure(t, func(t T) { op.KillBefore(t, Write{Resource: "pods"}) }, "did not hit")
	})

	t.Run("a failed test gets one report", func(t *testing.T) {
		manifest := filepath.Join(t.TempDir(), "widgets.yaml")
		must(t, os.WriteFile(manifest, []byte(widgets), 0o644))
		log := wantFailure(t, func(t T) {
			clean.RollbackAfter(t)
			c.Apply(t, manifest)
			op.Pause(t)
			c.Kubectl(t, "get", "widget/two")
		}, `"two" not found`, "widgets.test.example ---", "chaos pause program/operator", "started with hello")
		if reports := strings.Count(log, "the state of the cluster"); reports != 1 {
			t.Errorf("it got %d reports", reports)
		}
	})

	t.Run("a kustomization with a large CRD is applied", func(t *testing.T) {
		clean.RollbackAfter(t)
		large := strings.Replace(widgets, "type: object", "type: object, description: "+strings.Repeat("x", 300_000), 1)
		for _, name := range []string{"kustomization.yml", "Kustomization"} {
			dir := t.TempDir()
			must(t, os.WriteFile(filepath.Join(dir, "widgets.yaml"), []byte(large), 0o644))
			must(t, os.WriteFile(filepath.Join(dir, name), []byte("{resources: [widgets.yaml], namePrefix: my-}"), 0o644))
			c.Apply(t, dir)
			c.Kubectl(t, "delete", "widget/my-one")
		}
	})

	t.Run("a caveat fails a test only if the setting selects it", func(t *testing.T) {
		run := func(t T, args ...string) {
			c.ReportOnFailure(t)
			c.Kubectl(t, append([]string{"run", "job", "--restart=Never", "--command"}, args...)...)
			c.Kubectl(t, "wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/job")
			clean.Rollback(t)
		}
		labelled := func(t T) {
			const overrides = `--overrides={"spec": {"securityContext": {"seLinuxOptions": {"level": "s0"}}}}`
			run(t, "--image=registry.k8s.io/etcd:3.6.5-0", overrides, "--", "etcdutl")
		}
		wantFailure(t, labelled, "SELinuxNotEnforced: pod default/job")
		t.Run("tolerated", func(t *testing.T) { run(t, "--image=busybox", "--", "true") })
		if len(c.caveats.listed) != 1 {
			t.Errorf("these caveats were listed: %v", c.caveats.listed)
		}
	})

	t.Run("a power cut loses unsynced data", func(t *testing.T) {
		const mapIt = "python3 -c 'import mmap; mmap.mmap(0, 0)' <> /srv/note"
		loss := c.Chaos(t, "disk", "cp1", "lose-unsynced", "--path=/srv")
		_, err := output(c.command("ssh", "cp1", "--", "echo some > /srv/note && "+mapIt))
		must(t, err)
		c.Chaos(t, "kill", "cp1")
		if proof := loss.Wait(t); !strings.Contains(proof, "/srv/note (5 bytes") {
			t.Errorf("the proof is %q", proof)
		}
		want := PowerCut{
			Untested: []Untested{{"controlplane", "python3 mapped files, and its writes through mmap may have been kept", []string{"/srv/note"}}},
			Losses:   []Loss{{"controlplane", "/srv/note", 5, "its creation"}},
		}
		if cut := loss.PowerCut(t); !reflect.DeepEqual(cut, want) {
			t.Errorf("the power cut is %+v", cut)
		}
	})

	t.Run("the clock moves only forward", func(t *testing.T) {
		c.Step(t, 31*24*time.Hour)
		if days := time.Until(c.Now(t)).Round(24*time.Hour) / (24 * time.Hour); days != 31 {
			t.Errorf("the cluster is %d days ahead", days)
		}
		wantFailure(t, func(t T) { c.Step(t, -time.Hour) }, "only goes forward")
	})
}
