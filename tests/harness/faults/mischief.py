"""Things that tests do to a cluster, and a view of a cluster that owes nothing to the code of rollbacks."""

import collections
import json
import re

from harness.images import oci_images
from kubette.library.api import Api

WIDGETS = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
{apiVersion: shop.example/v1, kind: Widget, metadata: {name: held, finalizers: [shop.example/never]}}
"""
DEAD_WEBHOOK = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: dead}
webhooks:
- name: dead.shop.example
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: default, name: nobody}}
  rules: [{operations: ["*"], apiGroups: ["", apps], apiVersions: ["*"], resources: [pods, deployments, configmaps]}]
"""
# It ignores SIGTERM, and has a long hook, a finalizer, a host port and two volumes.
STUBBORN_POD = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: stubborn, finalizers: [shop.example/never]}
spec:
  terminationGracePeriodSeconds: 3600
  tolerations: [{operator: Exists}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}, {name: cache, emptyDir: {medium: Memory}}]
  containers:
  - name: main
    image: busybox
    command: [sh, -c, "echo secret > /data/file; exec sleep 3600"]
    ports: [{containerPort: 80, hostPort: 8080}]
    lifecycle: {preStop: {sleep: {seconds: 3000}}}
    volumeMounts: [{name: data, mountPath: /data}, {name: cache, mountPath: /cache}]
"""
# The runtime starts its helper for the first exec, and keeps it. A pod's loop runs one sleep after another.
# What is mounted within a machine's directories is the host's, such as Python and the checkout, so `find` prunes it.
# `-xdev` would not do, because those may be on the same device as the machine's own files.
_OF_MACHINE = """
crictl ps -o json | grep -o '"io.kubernetes.container.name[^,]*'
crictl images --quiet
ls /var/lib/kubelet/pods /var/log/pods /var/local-path-provisioner
while read -r _ _ _ _ point _; do
  case $point in
    /etc/*|/root/*|/opt/*|/tmp/*|/usr/local/bin/*) set -- "$@" -path "$(printf %b "$point")" -prune -o ;;
  esac
done < /proc/1/mountinfo
find /etc /root /opt /tmp /usr/local/bin "$@" -type f ! -name machine-id -exec md5sum {} +
ps -eo comm= | grep -v 'ps\\|grep\\|bash\\|sleep\\|containerd-shim'
ip -o link | grep -c veth
cut -d' ' -f5 /proc/1/mountinfo | sed 's/[0-9a-f]\\{32,\\}/ID/'
nft list tables
iptables-save | grep -o 'comment "[^"]*"' | sed 's/ -> .*//' | sort -u
"""
# These are not stored, or are the signs of life that a rollback leaves alone.
_NOT_COMPARED = re.compile(r"componentstatuses|leases|.*\.metrics\.k8s\.io")


def wait_ready(cluster, pod):
    cluster.kubectl("wait", "--for=condition=Ready", f"pod/{pod}", "--timeout=120s")


def hold_a_custom_resource(cluster, directory):
    cluster.apply(WIDGETS)
    cluster.kubectl("delete", "widget", "held", "--wait=false")


def run_a_stubborn_pod(cluster, directory):
    cluster.apply(STUBBORN_POD)
    wait_ready(cluster, "stubborn")


def serve_on_a_node_port(cluster, directory):
    cluster.kubectl("create", "deployment", "web", "--image=nginx", "--replicas=2")
    cluster.kubectl("expose", "deployment", "web", "--port=80", "--type=NodePort")  # Its pods are still starting.


def leave_a_namespace_terminating(cluster, directory):
    held = {"namespace": "stuck", "name": "held", "finalizers": ["shop.example/never"]}
    cluster.kubectl("create", "namespace", "stuck")
    cluster.apply({"apiVersion": "v1", "kind": "Secret", "metadata": held})
    cluster.kubectl("delete", "namespace", "stuck", "--wait=false")


def delete_objects_of_the_system(cluster, directory):
    cluster.kubectl("delete", "--namespace=kube-system", "service/kube-dns", "configmap/kubeadm-config")


def replace_an_object(cluster, directory):
    cluster.kubectl("delete", "configmap", "settings")
    cluster.kubectl("create", "configmap", "settings", "--from-literal=mode=wild")


def delete_an_owner(cluster, directory):
    cluster.kubectl("delete", "deployment", "idle", "--cascade=foreground")


def cordon_a_node(cluster, directory):
    cluster.kubectl("cordon", "controlplane")
    cluster.kubectl("label", "node", "node01", "rack=a")


def change_a_cluster_role(cluster, directory):
    cluster.kubectl("patch", "clusterrole", "system:aggregate-to-view", "--patch", json.dumps({"rules": []}))


def load_an_image(cluster, directory):
    oci_images.Layout(directory / "image").add("a", [oci_images.layer(oci_images.file("version", "1"))])
    cluster.load(directory / "image", tag="app:1")


def change_the_namespace_of_kubectl(cluster, directory):
    cluster.kubectl("config", "set-context", "--current", "--namespace=kube-public")


def pause_the_scheduler(cluster, directory):
    cluster.chaos.pause("kube-scheduler")


def register_a_dead_webhook(cluster, directory):
    cluster.apply(DEAD_WEBHOOK)


DEEDS = [
    hold_a_custom_resource,
    run_a_stubborn_pod,
    serve_on_a_node_port,
    leave_a_namespace_terminating,
    delete_objects_of_the_system,
    replace_an_object,
    delete_an_owner,
    cordon_a_node,
    change_a_cluster_role,
    load_an_image,
]
# Each of these would keep the others from working, so it comes last.
LAST_DEEDS = [change_the_namespace_of_kubectl, pause_the_scheduler, register_a_dead_webhook]


def objects(cluster):
    """Return every object that the API lists, by resource and name, without what may differ after a rollback."""
    api = Api(cluster.kubeconfig)
    found = {}
    for version in ["v1", *(group["preferredVersion"]["groupVersion"] for group in api.get("/apis")["groups"])]:
        base = "/api/v1" if version == "v1" else f"/apis/{version}"
        for resource in api.get(base)["resources"]:
            name = ".".join([resource["name"], *version.split("/")[:-1]])
            if "list" in resource["verbs"] and not _NOT_COMPARED.match(name):
                for item in api.get(f"{base}/{resource['name']}")["items"]:
                    found[name, item["metadata"].get("namespace", ""), item["metadata"]["name"]] = _stable(name, item)
    return found


def _stable(resource, item):
    del item["metadata"]["resourceVersion"]
    if resource in ("nodes", "pods"):  # Their kubelets go on reporting.
        item["metadata"].pop("managedFields", None)
        item["status"] = [(each["type"], each["status"]) for each in item["status"]["conditions"]]
    return item


def specs(cluster):
    """Return what even a boot does not change. It restarts the pods, which then get other addresses."""
    return {
        key: (item["metadata"]["uid"], item["metadata"].get("labels"), *map(item.get, ("spec", "data", "rules")))
        for key, item in objects(cluster).items()
        if not key[0].startswith("events")
    }


def machines(cluster):
    """Return how often each machine prints each line about its containers, files, mounts and rules."""
    return collections.Counter(
        (name, line)
        for name, machine in cluster.machines.items()
        for line in machine.run(_OF_MACHINE, check=False).stdout.splitlines()
    )
