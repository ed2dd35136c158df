"""`kubette export`: upstream's programs take over outside kubette, and the printed steps work on new machines."""

import json
import re
import shutil
import stat

import pytest

from harness.clusters import control_plane, real_server
from harness.images import oci_images
from harness.kube_api import apiserver
from harness.processes.eventually import eventually
from harness.session import isolation

pytestmark = [pytest.mark.root, pytest.mark.style("systemd", "kubeadm"), pytest.mark.any_style]

IMAGE = "example.test/team/app:dev"
# An API server writes these when it starts.
OF_THE_API_SERVER = re.compile(
    r"Lease/kube-system/apiserver-|(Endpoints|EndpointSlice)/default/kubernetes$|APIService/|FlowSchema/"
    r"|ConfigMap/kube-system/extension-apiserver-authentication$"
)
WORKLOAD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: notes.example.test}
spec:
  group: example.test
  names: {kind: Note, plural: notes}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: v1
kind: Secret
metadata: {name: password}
stringData: {word: "grüne Wiese"}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: settings, hostPath: {path: /etc/db, type: DirectoryOrCreate}}]
      containers:
      - {name: db, image: busybox, command: [sleep, infinity], volumeMounts: [{name: data, mountPath: /data}]}
"""
# Guides add these files by hand. The first names the second by a relative path.
ADMISSION = """
mkdir -p /etc/kubernetes/pki/admission && cd /etc/kubernetes/pki/admission
echo 'apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins: [{name: PodSecurity, path: pods.yaml}]' >all.yaml
echo 'apiVersion: pod-security.admission.config.k8s.io/v1
kind: PodSecurityConfiguration
defaults: {warn: restricted}' >pods.yaml
"""


@pytest.fixture(scope="module")
def old(style, new_cluster, tmp_path_factory):
    made = new_cluster(f"old-{style}")
    made.up(f"--style={style}", "--workers=0", f"--kubernetes-version={apiserver.REAL_RELEASE}")
    made.typed("controlplane", ADMISSION)
    flag = "--admission-control-config-file=/etc/kubernetes/pki/admission/all.yaml"
    control_plane.edit(made, style, "kube-apiserver", f"s#--audit-log-maxage=30#{flag}#")
    kubectl = made.kubectl
    eventually(lambda: kubectl("apply", "-f", "-", stdin=WORKLOAD))
    kubectl.wait("condition=Established", "crd/notes.example.test")
    kubectl.apply({"apiVersion": "example.test/v1", "kind": "Note", "metadata": {"name": "a"}, "text": "<a> & b"})
    images = oci_images.Layout(tmp_path_factory.mktemp("image") / "app")
    images.add("dev", [oci_images.layer(oci_images.file("app"))])
    made("load", str(images.path), f"--tag={IMAGE}")
    kubectl("rollout", "status", "statefulset/db", timeout_s=120)
    yield made
    made.remove()


def resources_of(kubectl):
    names = kubectl("api-resources", "--verbs=list", "--output=name").split()
    return [name for name in names if "metrics.k8s.io" not in name and name != "componentstatuses"]


def every_object(kubectl, stored):
    """Return the objects of these resources, by kind, namespace and name."""
    listed = kubectl.json("get", ",".join(stored), "--all-namespaces", "--show-managed-fields")["items"]
    return {f"{one['kind']}/{one['metadata'].get('namespace', '')}/{one['metadata']['name']}": one for one in listed}


def test_the_export_is_private_and_names_what_does_not_move(old, tmp_path):
    printed = old("export", str(tmp_path / "new/out"))
    export = tmp_path / "new/out"
    assert stat.S_IMODE(export.stat().st_mode) == 0o700
    assert {stat.S_IMODE(path.stat().st_mode) for path in export.rglob("*") if path.is_file()} == {0o600}
    assert printed.endswith((export / "README.txt").read_text())
    assert re.search(r"pvc-\S+ \(claim default/data-db-0\): /\S+ on controlplane\n", printed)
    assert "  default/db-0: /etc/db on controlplane\n" in printed
    assert f"  {IMAGE}\n" in printed
    assert "kube-system/" not in printed

    assert "the directory is not empty" in old.run("export", str(export)).stderr
    assert "it is not a directory" in old.run("export", str(export / "README.txt")).stderr
    assert "inside the cluster's own directory" in old.run("export", str(old.home / old.name / "out")).stderr
    assert [path.name for path in export.parent.iterdir()] == ["out"]


@pytest.mark.needs("kubeadm", "kube-apiserver", "etcd", "etcdctl", "ip", "unshare")
def test_upstream_serves_every_object_of_the_export_and_accepts_the_old_tokens(old, tmp_path):
    token = old.kubectl("create", "token", "default").strip()
    stored = resources_of(old.kubectl)
    before = every_object(old.kubectl, stored)
    old("export", str(tmp_path / "out"))
    after = every_object(old.kubectl, stored)
    unchanged = {name: one for name, one in before.items() if after.get(name) == one}
    assert {"Secret/default/password", "Note/default/a", "Pod/default/db-0"} <= unchanged.keys()

    with isolation.sealed():
        real_server.prepare(tmp_path / "out", tmp_path / "server")
        with real_server.serving(tmp_path / "server") as kubectl:
            theirs = eventually(lambda: every_object(kubectl, stored), timeout_s=120)
            assert before.keys() & after.keys() <= theirs.keys()
            compared = [name for name in unchanged if not OF_THE_API_SERVER.match(name)]
            assert {name: theirs[name] for name in compared} == {name: unchanged[name] for name in compared}

            review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
            status = json.loads(kubectl("create", "-f", "-", "-o", "json", stdin=json.dumps(review)))["status"]
            assert status["user"]["username"] == "system:serviceaccount:default:default"
            assert "restricted" in kubectl.run("run", "a", "--image=busybox", "--dry-run=server").stderr


def test_the_printed_steps_bring_the_cluster_up_on_another_machine(old, new_cluster, tmp_path):
    commands = re.findall(r"^ {5}(\S.*)", old("export", str(tmp_path / "out")), re.MULTILINE)
    new = new_cluster(f"new-{old.name}")
    new.up("--machines-only", "--workers=1", f"--kubernetes-version={apiserver.REAL_RELEASE}")
    # This machine has another name and another address than the old control plane.
    shutil.copytree(tmp_path / "out", new.home / new.name / "machines/node01/root/out")
    checks = (
        "kubectl wait --for=condition=Ready node/node01",
        "kubectl get nodes --output=name",
        "kubectl get secret password --output='go-template={{.data.word | base64decode}}'",
    )
    script = "\n".join(["set -e", "cd /root/out", "NAME=node01 ADDRESS=192.168.56.12", *commands, "echo ==", *checks])
    assert new.typed("node01", script).endswith("==\nnode/node01 condition met\nnode/node01\ngrüne Wiese")
    new.remove()
