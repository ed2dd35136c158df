"""LimitRange and ResourceQuota: what a namespace gives and allows."""

import asyncio
from typing import Any

import pytest

from kubette.api import quota
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.admission import limit_range
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation
from kubette.kube_apiserver.admission.limit_ranger import LimitRanger
from kubette.kube_apiserver.admission.resource_quota import ResourceQuota
from unit.kube_apiserver.auth.test_rbac import ALICE, Objects


def obj(kind: str, name: str, **fields: Any) -> Object:
    return {"kind": kind, "metadata": {"name": name, "namespace": "default"}, **fields}


def write(body: Object, old: Object | None = None, subresource: str = "", dry_run: bool = False) -> AdmissionAttributes:
    resource, name = f"{body['kind'].lower()}s", body["metadata"]["name"]
    operation = Operation.create if old is None else Operation.update
    return AdmissionAttributes(
        operation, "", "v1", body["kind"], resource, subresource, "default", name, ALICE, body, old, dry_run
    )


def container(name: str = "a", requests: Object | None = None, limits: Object | None = None) -> Object:
    return {"name": name, "resources": {"requests": requests or {}, "limits": limits or {}}}


def pod(name: str, *containers: Object, **spec: Any) -> Object:
    return obj("Pod", name, spec={"containers": list(containers or (container(),)), **spec})


# -- LimitRange


async def test_containers_get_what_they_leave_open_and_the_pod_says_so() -> None:
    item = {"type": "Container", "default": {"cpu": "500m", "memory": "1Gi"}, "defaultRequest": {"cpu": "100m"}}
    ranger = LimitRanger(Objects(obj("LimitRange", "limits", spec={"limits": [item]})))
    attrs = write(pod("web", container(limits={"cpu": "1"}), initContainers=[{"name": "i"}]))
    assert ranger.handles(attrs)
    await ranger.admit(attrs)
    assert attrs.object is not None
    assert attrs.object["spec"]["containers"][0]["resources"] == {
        "requests": {"cpu": "100m"},
        "limits": {"cpu": "1", "memory": "1Gi"},
    }
    assert attrs.object["metadata"]["annotations"] == {
        "kubernetes.io/limit-ranger": (
            "LimitRanger plugin set: cpu request for container a; memory limit for container a; "
            "cpu request for init container i; cpu, memory limit for init container i"
        )
    }


@pytest.mark.parametrize(
    ("item", "containers", "faults"),
    [
        (
            {"type": "Container", "maxLimitRequestRatio": {"cpu": "5"}},
            [container(requests={"cpu": "100m"}, limits={"cpu": "1"}), container("b", limits={"cpu": "1"})],
            [
                "cpu max limit to request ratio per Container is 5, but provided ratio is 10.000000",
                "cpu max limit to request ratio per Container is 5, but no request is specified or request is 0",
            ],
        ),
        (
            {"type": "Container", "min": {"cpu": "100m"}, "max": {"cpu": "2"}},
            [container(requests={"cpu": "50m"}, limits={"cpu": "5"}), container("b")],
            [
                "minimum cpu usage per Container is 100m, but request is 50m",
                "maximum cpu usage per Container is 2, but limit is 5",
                "minimum cpu usage per Container is 100m.  No request is specified",
                "maximum cpu usage per Container is 2.  No limit is specified",
            ],
        ),
        (
            {"type": "Pod", "max": {"cpu": "3"}},
            [container(limits={"cpu": "2"}), container("b", limits={"cpu": "1500m"})],
            ["maximum cpu usage per Pod is 3, but limit is 3500m"],
        ),
    ],
)
def test_what_breaks_a_limit(item: Object, containers: list[Object], faults: list[str]) -> None:
    assert limit_range.of_pod(pod("web", *containers), [item]) == faults


async def test_a_claim_has_a_largest_and_a_smallest_size() -> None:
    item = {"type": "PersistentVolumeClaim", "max": {"storage": "2Gi"}, "min": {"storage": "1Gi"}}
    ranger = LimitRanger(Objects(obj("LimitRange", "limits", spec={"limits": [item]})))
    for size, fault in (
        ("5Gi", "maximum storage usage per PersistentVolumeClaim is 2Gi, but request is 5Gi"),
        ("1Mi", "minimum storage usage"),
    ):
        with pytest.raises(ApiError, match=fault):
            await ranger.validate(write(claim("data", size)))
    await ranger.validate(write(claim("data", "1500M")))


# -- ResourceQuota


def claim(name: str, size: str, storage_class: str = "") -> Object:
    return obj(
        "PersistentVolumeClaim",
        name,
        spec={"storageClassName": storage_class, "resources": {"requests": {"storage": size}}},
    )


def limited(name: str, used: Object | None = None, scopes: list[str] | None = None, **hard: Any) -> Object:
    amounts = {key.replace("__", "/").replace("_", "."): str(value) for key, value in hard.items()}
    spec = {"hard": amounts, **({"scopes": scopes} if scopes else {})}
    return obj(
        "ResourceQuota", name, spec=spec, **({"status": {"hard": amounts, "used": used}} if used is not None else {})
    )


async def admit(objects: Objects, attrs: AdmissionAttributes) -> None:
    plugin = ResourceQuota(objects, objects)
    assert plugin.handles(attrs)
    await plugin.validate(attrs)


async def test_what_is_used_is_written_with_the_admission() -> None:
    objects = Objects(limited("q", {"pods": "1", "requests.cpu": "500m"}, pods=2, requests_cpu=1))
    await admit(objects, write(pod("a", container(requests={"cpu": "300m"})), dry_run=True))
    assert objects.objects[0]["status"]["used"]["pods"] == "1"
    await admit(objects, write(pod("a", container(requests={"cpu": "300m"}))))
    assert objects.objects[0]["status"]["used"] == {"pods": "2", "requests.cpu": "800m"}
    with pytest.raises(ApiError) as refused:
        await admit(objects, write(pod("b", container(requests={"cpu": "300m"}))))
    assert refused.value.message == (
        'pods "b" is forbidden: exceeded quota: q, requested: pods=1,requests.cpu=300m, used: '
        "pods=2,requests.cpu=800m, limited: pods=2,requests.cpu=1"
    )


async def test_many_writers_spend_a_quota_once_and_in_few_writes() -> None:
    class Slow(Objects):
        writes = 0

        async def change(self, *args: Any) -> None:
            self.writes += 1
            await asyncio.sleep(0)  # the others come meanwhile
            await super().change(*args)

    objects = Slow(
        limited("q", {"pods": "0"}, pods=5), limited("terminating", {"pods": "0"}, scopes=["Terminating"], pods=2)
    )
    plugin = ResourceQuota(objects, objects)
    # Every second one falls under the narrow quota too: what that refuses is given back to the wide one.
    pods = [write(pod(f"p{number}", **({"activeDeadlineSeconds": 5} if number % 2 else {}))) for number in range(20)]
    answers = await asyncio.gather(*map(plugin.validate, pods), return_exceptions=True)
    admitted = [attrs.name for attrs, answer in zip(pods, answers, strict=True) if answer is None]
    assert all(answer is None or isinstance(answer, ApiError) for answer in answers)
    assert [one["status"]["used"]["pods"] for one in objects.objects] == [str(len(admitted)), "2"]
    assert objects.writes < 10


async def test_what_is_there_already_is_not_paid_for_twice() -> None:
    objects = Objects(limited("q", {"count/configmaps": "1"}, count__configmaps=5), obj("ConfigMap", "a"))
    await admit(objects, write(obj("ConfigMap", "a")))
    assert objects.objects[0]["status"]["used"] == {"count/configmaps": "1"}


async def test_a_quota_nobody_has_looked_at_yet_holds_too() -> None:
    objects = Objects(limited("q", pods=1), pod("other"))
    with pytest.raises(ApiError, match="exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1"):
        await admit(objects, write(pod("a")))


async def test_one_refusal_takes_nothing_from_the_other_quotas() -> None:
    objects = Objects(
        limited("free", {"pods": "0"}, pods=5), limited("short", {"pods": "0"}, scopes=["Terminating"], pods=0)
    )
    with pytest.raises(ApiError, match="exceeded quota: short"):
        await admit(objects, write(pod("a", activeDeadlineSeconds=5)))
    assert [one["status"]["used"]["pods"] for one in objects.objects] == ["0", "0"]


async def test_containers_must_say_what_a_quota_is_about() -> None:
    objects = Objects(limited("q", {}, cpu=1, limits_memory="1Gi", requests_ephemeral_storage="1Gi"))
    with pytest.raises(ApiError, match=r"failed quota: q: must specify cpu for: a,i; limits.memory for: a,b,i$"):
        await admit(
            objects,
            write(pod("web", container(), container("b", requests={"cpu": "1"}), initContainers=[{"name": "i"}])),
        )


async def test_an_update_pays_the_difference() -> None:
    objects = Objects(limited("q", {"services": "1", "services.nodeports": "0"}, services=1, services_nodeports=1))
    old = obj("Service", "web", spec={"type": "ClusterIP", "ports": [{}]})
    await admit(objects, write(obj("Service", "web", spec={"type": "NodePort", "ports": [{}]}), old))
    assert objects.objects[0]["status"]["used"] == {"services": "1", "services.nodeports": "1"}
    with pytest.raises(ApiError, match="requested: services.nodeports=1, used: services.nodeports=1"):
        await admit(objects, write(obj("Service", "two", spec={"type": "NodePort", "ports": [{}]}), old))
    await admit(objects, write(old, obj("Service", "web", spec={"type": "NodePort", "ports": [{}]})))
    # The write may still fail, so it is the quota controller that gives the port back.
    assert objects.objects[0]["status"]["used"] == {"services": "1", "services.nodeports": "1"}


@pytest.mark.parametrize(
    ("scope", "spec", "is_in"),
    [
        ("Terminating", {"activeDeadlineSeconds": 0}, True),
        ("NotTerminating", {}, True),
        ("BestEffort", {}, True),
        ("BestEffort", {"containers": [container(limits={"cpu": "1"})]}, False),
        ("NotBestEffort", {"containers": [container(requests={"memory": "1"})]}, True),
        ("CrossNamespacePodAffinity", {}, False),
        (
            "CrossNamespacePodAffinity",
            {
                "affinity": {
                    "podAntiAffinity": {
                        "preferredDuringSchedulingIgnoredDuringExecution": [
                            {"weight": 1, "podAffinityTerm": {"namespaceSelector": {}}}
                        ]
                    }
                }
            },
            True,
        ),
    ],
)
def test_scopes(scope: str, spec: Object, is_in: bool) -> None:
    found = obj("Pod", "web", spec=spec)
    assert quota.covers({"spec": {"scopes": [scope]}}, "pods", found) is is_in
    assert not quota.covers({"spec": {"scopes": [scope]}}, "services", found)


def test_a_quota_selects_priority_classes() -> None:
    gold = obj("Pod", "web", spec={"priorityClassName": "gold"})
    for operator, values, is_in in (
        ("In", ["gold"], True),
        ("NotIn", ["gold"], False),
        ("Exists", [], True),
        ("DoesNotExist", [], False),
    ):
        expression = {"scopeName": "PriorityClass", "operator": operator, "values": values}
        assert quota.covers({"spec": {"scopeSelector": {"matchExpressions": [expression]}}}, "pods", gold) is is_in


def test_what_counts() -> None:
    counted = {
        name: str(amount) for name, amount in quota.usage("persistentvolumeclaims", claim("a", "1Gi", "gold")).items()
    }
    assert counted["requests.storage"] == counted["gold.storageclass.storage.k8s.io/requests.storage"] == "1Gi"
    finished = pod("a") | {"status": {"phase": "Succeeded"}}
    assert {name: str(amount) for name, amount in quota.usage("pods", finished).items()} == {"count/pods": "1"}
    balanced = obj("Service", "s", spec={"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False, "ports": [{}]})
    assert str(quota.usage("services", balanced)["services.nodeports"]) == "0"


async def test_what_is_limited_by_default_needs_a_quota() -> None:
    document = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "ResourceQuotaConfiguration",
        "limitedResources": [{"resource": "persistentvolumeclaims", "matchContains": ["gold.storageclass"]}],
    }
    for objects, is_allowed in (
        (Objects(), False),
        (
            Objects(
                limited(
                    "q",
                    {},
                    **{
                        "gold.storageclass.storage.k8s.io__requests.storage": "5Gi",
                        "gold.storageclass.storage.k8s.io__persistentvolumeclaims": 5,
                    },
                )
            ),
            True,
        ),
    ):
        plugin = ResourceQuota(objects, objects, document)
        if is_allowed:
            await plugin.validate(write(claim("a", "1Gi", "gold")))
        else:
            with pytest.raises(
                ApiError, match="insufficient quota to consume: gold.storageclass.storage.k8s.io/persistentvolumeclaims"
            ):
                await plugin.validate(write(claim("a", "1Gi", "gold")))
