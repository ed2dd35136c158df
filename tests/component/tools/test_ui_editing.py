"""The page's editor sends the same patch as the real `kubectl edit`, for generated edits."""

import copy
import json
import os
import random
import re

import pytest

from harness.kube_api import apiserver
from harness.processes.kubectl import Kubectl
from harness.session import judges, rotation
from kubette.apimachinery.schema import Schemas
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.component_base import version
from kubette.machines import layout, spec
from kubette.tools.ui import editing

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]

SELECTOR = {"matchLabels": {"app": "web"}}
PORTS = [{"name": f"p{port}", "containerPort": port} for port in (8080, 443)]
ENV = [{"name": name, "value": name.lower()} for name in "BAC"]
POD = {
    "containers": [{"name": name, "image": name, "env": ENV, "ports": PORTS, "args": ["a", "b"]} for name in "xy"],
    "volumes": [{"name": "scratch", "emptyDir": {}}, {"name": "settings", "configMap": {"name": "settings"}}],
    "tolerations": [{"key": "one", "operator": "Exists"}, {"key": "two", "operator": "Exists"}],
}
TEMPLATE = {"metadata": {"labels": {"app": "web"}}, "spec": POD}
# kubectl sorts the old finalizers before it compares their order with the new ones'. So these are sorted.
METADATA = {"name": "web", "labels": {"a": "1", "b": "2"}, "finalizers": ["example.com/a", "example.com/z"]}
OBJECTS = {
    "deployment": ("apps/v1", "Deployment", {"selector": SELECTOR, "template": TEMPLATE}),
    "service": ("v1", "Service", {"ports": [{"name": f"p{port}", "port": port} for port in (443, 80, 9090)]}),
    "pdb": ("policy/v1", "PodDisruptionBudget", {"minAvailable": 1, "selector": SELECTOR}),
}
IDENTIFYING = ("name", "port", "containerPort")


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory):
    flags = ["--authorization-mode=RBAC"]
    with apiserver.running(tmp_path_factory.mktemp("edits"), flags, etcd_program=apiserver.OURS) as server:
        kubectl = Kubectl(judges.find("kubectl"), server.kubeconfig)
        kubectl("create", "role", "reader", "--verb=get", f"--resource={','.join(OBJECTS)}")
        kubectl("create", "rolebinding", "reader", "--role=reader", "--user=reader")
        yield server.kubeconfig


def places(value):
    """Yield each map and each list that has something in it."""
    if isinstance(value, dict | list) and value:
        yield value
        for inner in value.values() if isinstance(value, dict) else value:
            yield from places(inner)


def changed(value):
    return value + 1 if type(value) is int else f"{value}x" if isinstance(value, str) else value


def edit(obj, chance):
    """Make one change, as a user might: remove, alter, add or move something."""
    metadata = obj["metadata"]
    place = chance.choice([*places(obj["spec"]), *places(metadata["labels"]), *places(metadata["finalizers"])])
    if isinstance(place, dict):
        key = chance.choice(sorted(place))
        if key in IDENTIFYING or chance.random() < 0.6:
            place[key] = changed(place[key])
        else:
            del place[key]
        return
    item = place.pop(chance.randrange(len(place)))
    if chance.random() < 0.6:
        place.insert(chance.randrange(len(place) + 1), item)
    if chance.random() < 0.5:
        other = {key: changed(value) for key, value in item.items()} if isinstance(item, dict) else changed(item)
        place.insert(chance.randrange(len(place) + 1), copy.deepcopy(other))


@pytest.mark.parametrize("kind", OBJECTS)
def test_an_edit_gives_the_patch_of_kubectl(kubeconfig, tmp_path, kind, is_long):
    file = tmp_path / "edited.json"
    environment = {**os.environ, "KUBE_EDITOR": f"cp {file}", "TMPDIR": str(tmp_path)}
    kubectl = Kubectl(judges.find("kubectl"), kubeconfig, environment=environment)
    api_version, name, fields = OBJECTS[kind]
    chance = random.Random(rotation.seed())
    schemas = Schemas.load()
    kubectl.apply({"apiVersion": api_version, "kind": name, "metadata": METADATA, "spec": fields})
    original = kubectl.json("get", kind, "web")
    for _ in range(150 if is_long else 6):
        edited = copy.deepcopy(original)
        for _ in range(chance.randint(1, 5)):
            edit(edited, chance)
        file.write_text(json.dumps(edited))
        # This user may only read, so kubectl prints its patch, and the object stays as it is.
        done = kubectl.run("edit", kind, "web", "-o=json", "--output-patch", "--validate=false", "--as=reader")
        printed = re.search("^Patch: (.*)", done.stdout, re.MULTILINE)
        assert printed or edited == original, done.stderr
        ours = json.dumps(editing.patch_of(original, edited, schemas).body, sort_keys=True, separators=(",", ":"))
        has_repeated_key = '"$patch":"replace"' in ours  # The next test is about those.
        assert has_repeated_key or ours == (printed[1] if printed else "{}")


@pytest.mark.parametrize("kept", ["TCP", "UDP"])
def test_one_of_two_ports_with_the_same_number_can_be_removed(kubeconfig, kept):
    kubectl = Kubectl(judges.find("kubectl"), kubeconfig)
    ports = [{"name": protocol.lower(), "port": 53, "protocol": protocol} for protocol in ("TCP", "UDP")]
    kubectl.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": kept.lower()}, "spec": {"ports": ports}})
    original = kubectl.json("get", "service", kept.lower())
    edited = copy.deepcopy(original)
    edited["spec"]["ports"] = [port for port in edited["spec"]["ports"] if port["protocol"] == kept]
    patch = json.dumps(editing.patch_of(original, edited, Schemas.load()).body)
    assert kubectl.json("patch", "service", kept.lower(), f"--patch={patch}")["spec"] == edited["spec"]


def test_an_edit_of_a_custom_kind_is_saved_beside_the_change_of_another_client(kubeconfig, tmp_path, monkeypatch):
    kubectl = Kubectl(judges.find("kubectl"), kubeconfig)
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    names = {"plural": "mice", "kind": "Mouse"}
    definition = {"group": "example.com", "scope": "Cluster", "names": names, "versions": versions}
    kind = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    kubectl.apply({**kind, "metadata": {"name": "mice.example.com"}, "spec": definition})
    kubectl.wait("condition=Established", "crd/mice.example.com")
    kubectl.apply({"apiVersion": "example.com/v1", "kind": "Mouse", "metadata": {"name": "m"}, "spec": {"legs": 3}})
    text = kubectl("get", "mice/m", "-o=yaml")
    kubectl("patch", "mice/m", "--type=merge", '--patch={"spec": {"ears": 2}}')
    cluster_dir = layout.Layout(tmp_path)
    cluster_dir.save(spec.plan("edited", 1, 0, version.DEFAULT_VERSION))
    monkeypatch.setattr(admin_kubeconfig, "of_cluster", lambda *_: kubeconfig)
    assert editing.save(cluster_dir, text, text.replace("legs: 3", "legs: 4"), False) == "mouse.example.com/m edited"
    assert kubectl.json("get", "mice/m")["spec"] == {"ears": 2, "legs": 4}
    for broken, said in (("", "one object"), (f"{text}---\n{text}", "one object"), (f"{text}\t[", "syntax error")):
        with pytest.raises(CommandError, match=said):
            editing.save(cluster_dir, text, broken, False)


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"metadata": {"name": "other"}}, "name was changed"),
        ({"spec": {"ports": [{"name": "http"}]}}, "does not contain declared merge key: port"),
        ({"spec": {"ports": ["80"]}}, "does not contain declared merge key: port"),
    ],
)
def test_an_edit_that_cannot_be_a_patch_is_refused(change, said):
    original = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}}
    with pytest.raises(CommandError, match=said):
        editing.patch_of(original, original | change, Schemas.load())
