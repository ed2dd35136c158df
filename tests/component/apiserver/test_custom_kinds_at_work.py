"""Kinds that are defined while the controller manager runs: its controllers, and operators written with the libraries
of others.
"""

import contextlib
import json
import os
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import apiserver
from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from harness.session import judges
from harness.tls.pki import Authority
from kubette.apimachinery.objects import Object

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "openssl")]


OPERATORS = Path(__file__).with_name("operators")
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
CORE = "/api/v1/namespaces/default"
LIFE = [["ADDED", 1], ["MODIFIED", 2], ["DELETED", 2]]


class Api:
    def __init__(self, server: apiserver.Server) -> None:
        self.server = server
        self.environment = {**os.environ, "KUBECONFIG": str(server.kubeconfig), "TMPDIR": str(server.directory)}

    def __call__(self, method: str, path: str, body: Any = None, token: str = apiserver.TOKEN) -> Object:
        """The answer, which may be a Status."""
        headers = {
            "Authorization": f"Bearer {token}",
            "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json",
        }
        request = urllib.request.Request(
            self.server.url + path, body and json.dumps(body).encode(), headers, method=method
        )
        try:
            with urllib.request.urlopen(request, context=apiserver.unverified_tls(), timeout=60) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            return {"code": error.code, "message": error.read().decode()}

    def create(
        self, path: str, name: str, owner: Object | None = None, labels: Object | None = None, **fields: Any
    ) -> Object:
        metadata: Object = {"name": name, "labels": labels or {}}
        if owner is not None:
            who = {key: owner["metadata"][key] for key in ("name", "uid")}
            metadata["ownerReferences"] = [
                {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True, **who}
            ]
        if ".example/" in path:
            fields |= {
                "apiVersion": "/".join(path.split("/")[2:4]),
                "kind": path.partition("?")[0].rpartition("/")[2][:-1].capitalize(),
            }
        made = self("POST", path, {"metadata": metadata, **fields})
        assert "code" not in made, made["message"]
        return made

    def define(self, group: str, kind: str = "Widget", version: str = "v1", namespace: str = "default") -> str:
        """The path of its objects."""
        plural = f"{kind.lower()}s"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        subresources = {"status": {}, "scale": {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}}
        versions = [{"name": version, "served": True, "storage": True, "schema": schema, "subresources": subresources}]
        spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": versions}
        self.create(DEFINITIONS, f"{plural}.{group}", spec=spec)
        path = f"/apis/{group}/{version}/namespaces/{namespace}/{plural}"
        self.wait(path, "items", [])
        return path

    def wait(self, path: str, field: str, wanted: Any) -> None:
        def has_it(value: Any) -> bool:
            for step in field.split("."):
                value = value.get(step, {})
            return value == wanted

        eventually(lambda: self("GET", path), has_it, what=f"{field} is {wanted}")

    def wait_gone(self, path: str) -> None:
        self.wait(path, "code", 404)


@contextlib.contextmanager
def running(*argv: str, environment: dict[str, str] | None = None) -> Iterator[None]:
    with subprocess.Popen([sys.executable, "-m", *argv], env=environment) as process:
        try:
            yield
        finally:
            process.kill()


@pytest.fixture(scope="module")
def api(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Api]:
    with apiserver.running(
        tmp_path_factory.mktemp("kinds"), ["--enable-admission-plugins=OwnerReferencesPermissionEnforcement"]
    ) as server:
        flags = [
            f"--kubeconfig={server.kubeconfig}",
            "--secure-port=0",
            "--leader-elect=false",
            "--use-service-account-credentials",
        ]
        with running("kubette.kube_controller_manager", *flags):
            Api(server).wait(f"{CORE}/serviceaccounts/default", "kind", "ServiceAccount")
            yield Api(server)


def test_garbage_is_collected_across_kinds_and_when_the_kind_of_its_owner_goes(api: Api) -> None:
    # not in the group's preferred version
    widgets, gadgets = api.define("gc.example"), api.define("gc.example", "Gadget", "v1alpha1")
    api.create(f"{CORE}/configmaps", "leaf", api.create(gadgets, "branch", api.create(widgets, "root")))
    api.create(f"{CORE}/configmaps", "kept", api.create(widgets, "stays"))
    api("DELETE", f"{widgets}/root?propagationPolicy=Foreground")
    api.wait_gone(f"{widgets}/root")
    api.wait_gone(f"{CORE}/configmaps/leaf")
    assert api("GET", f"{CORE}/configmaps/kept")["kind"] == "ConfigMap"
    api.wait(f"{API_SERVICES}/v1.gc.example", "spec.groupPriorityMinimum", 1000)
    api("DELETE", f"{DEFINITIONS}/widgets.gc.example")
    api.wait_gone(f"{CORE}/configmaps/kept")
    api.wait_gone(f"{API_SERVICES}/v1.gc.example")


def test_a_quota_counts_a_kind_that_comes_goes_and_comes_in_another_version(api: Api) -> None:
    count, quota = "count/widgets.quota.example", f"{CORE}/resourcequotas/widgets"
    api.create(f"{CORE}/resourcequotas", "widgets", spec={"hard": {count: "1"}})
    for version in ("v1", "v2"):
        widgets = api.define("quota.example", version=version)
        api.wait(quota, "status.used", {count: "0"})
        api.create(widgets, "one")
        # The controller writes only when it has something to change: its own count stands beside the new limit.
        api("PATCH", quota, {"spec": {"hard": {count: "0"}}})
        api.wait(quota, "status", {"hard": {count: "0"}, "used": {count: "1"}})
        with pytest.raises(AssertionError, match="exceeded quota"):
            api.create(widgets, "two")
        api("PATCH", quota, {"spec": {"hard": {count: "1"}}})
        api("DELETE", f"{DEFINITIONS}/widgets.quota.example")
        api.wait_gone(f"{DEFINITIONS}/widgets.quota.example")
        api.wait(quota, "status", {"hard": {count: "1"}, "used": {count: "0"}})


def test_a_namespace_waits_for_custom_objects_and_unavailable_apis_but_not_for_built_in_metrics(api: Api) -> None:
    space = "/api/v1/namespaces/going"
    api.create("/api/v1/namespaces", "going")
    widgets = api.define("space.example", namespace="going")
    api.create(widgets, "held")
    api("PATCH", f"{widgets}/held", {"metadata": {"finalizers": ["space.example/hold"]}})
    for group, version in (("metrics.k8s.io", "v1beta1"), ("away.example", "v1")):
        spec = {
            "group": group,
            "version": version,
            "groupPriorityMinimum": 1,
            "versionPriority": 1,
            "service": {"namespace": "default", "name": "none"},
        }
        api.create(API_SERVICES, f"{version}.{group}", spec=spec)
    api("DELETE", space)
    reasons = (
        "widgets.space.example has 1 resource instances",
        "2 failing",
        "stale GroupVersion discovery: away.example/v1",
    )
    eventually(lambda: str(api("GET", space)), lambda said: all(one in said for one in reasons))
    api("PATCH", f"{widgets}/held", {"metadata": {"finalizers": None}})
    api("DELETE", f"{API_SERVICES}/v1.away.example")
    api("PATCH", f"{API_SERVICES}/v1beta1.metrics.k8s.io", {"spec": {"service": {"name": "metrics-api"}}})
    api.wait_gone(space)
    api("DELETE", f"{API_SERVICES}/v1beta1.metrics.k8s.io")


def test_roles_know_a_custom_kind(api: Api) -> None:
    widgets = api.define("roles.example")
    owner = api.create(widgets, "one")
    api.create(
        f"{RBAC}/clusterrolebindings",
        "edit",
        roleRef={"kind": "ClusterRole", "name": "edit"},
        subjects=[{"kind": "User", "name": "user"}],
    )
    assert api("GET", widgets, token="usertoken")["code"] == 403
    rules = [{"apiGroups": ["roles.example"], "resources": ["widgets"], "verbs": ["list"]}]
    api.create(
        f"{RBAC}/clusterroles", "widgets", labels={"rbac.authorization.k8s.io/aggregate-to-view": "true"}, rules=rules
    )
    eventually(lambda: api("GET", widgets, token="usertoken").get("items"))
    blocking = {
        "apiVersion": "roles.example/v1",
        "kind": "Widget",
        "name": "one",
        "uid": owner["metadata"]["uid"],
        "blockOwnerDeletion": True,
    }
    refused = api("POST", f"{CORE}/configmaps", {"metadata": {"name": "a", "ownerReferences": [blocking]}}, "usertoken")
    assert "a resource you can't set finalizers on" in refused["message"]


def test_autoscalers_and_budgets_go_by_the_scale_of_a_custom_kind(api: Api) -> None:
    widgets, budgets = api.define("scale.example"), "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
    widget = api.create(widgets, "one", spec={"size": 9})
    target = {"apiVersion": "scale.example/v1", "kind": "Widget", "name": "one"}
    api.create(
        "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers",
        "one",
        spec={"scaleTargetRef": target, "maxReplicas": 3},
    )
    api.wait(f"{widgets}/one", "spec.size", 3)
    api.create(f"{CORE}/pods", "one", widget, {"of": "widget"}, spec={"containers": [{"name": "a", "image": "nginx"}]})
    api.create(budgets, "one", spec={"selector": {"matchLabels": {"of": "widget"}}, "maxUnavailable": 1})
    api.wait(f"{budgets}/one", "status.expectedPods", 3)


@pytest.mark.parametrize("library", ["official", "asynchronous", "kr8s"])
def test_python_libraries_follow_a_custom_object(api: Api, library: str) -> None:
    api.define(f"{library}.example")
    command = [sys.executable, str(OPERATORS / "by_libraries.py"), library, f"{library}.example"]
    assert json.loads(subprocess.check_output(command, env=api.environment, timeout=120)) == LIFE


@pytest.mark.skipif(
    not (judges.NODE_PACKAGES / "node_modules").exists(),
    reason="not on this machine: @kubernetes/client-node (that takes npm)",
)
def test_an_informer_in_javascript_follows_a_custom_object(api: Api) -> None:
    api.define("node.example")
    script = (OPERATORS / "by_informer.mjs").read_bytes()
    printed = subprocess.check_output(
        ["node", "--input-type=module"], input=script, cwd=judges.NODE_PACKAGES, env=api.environment, timeout=120
    )
    assert json.loads(printed) == LIFE


def test_an_operator_of_kopf_admits_reconciles_and_finalizes(api: Api, tmp_path: Path) -> None:
    widgets, authority = api.define("kopf.example"), Authority(tmp_path, "operators")
    issued = authority.issue("kopf", addresses=["127.0.0.1"])
    environment = {
        **api.environment,
        "CAFILE": authority.cert,
        "CERTFILE": issued.cert,
        "PKEYFILE": issued.key,
        "PORT": str(free_port()),
    }
    large = {"apiVersion": "kopf.example/v1", "kind": "Widget", "metadata": {"name": "large"}, "spec": {"size": 10}}
    with running("kopf", "run", "--all-namespaces", str(OPERATORS / "by_kopf.py"), environment=environment):
        eventually(
            lambda: api("POST", f"{widgets}?dryRun=All", large),
            lambda said: "denied the request: too large" in str(said),
        )
        eventually(lambda: api.create(f"{widgets}?dryRun=All", "tried").get("spec") == {"size": 1})
        api.create(widgets, "operated")
        api.wait(f"{widgets}/operated", "status.made", "yes")
        api("PATCH", f"{widgets}/operated", {"spec": {"size": 2}})
        api.wait(f"{CORE}/configmaps/operated", "data.size", "2")
        api("DELETE", f"{widgets}/operated")
        api.wait_gone(f"{CORE}/configmaps/operated")
        assert api("GET", f"{CORE}/configmaps/operated-was-here")["kind"] == "ConfigMap"
