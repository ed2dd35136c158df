"""The doctor's requests, sent to a whole API server."""

import asyncio
from dataclasses import replace

import pytest

from harness.kube_api import controllers_in_process
from kubette.client import discovery, resources
from kubette.tools.doctor.facts import Need, Outcome
from kubette.tools.doctor.probes import from_host, lists

from . import healthy

pytestmark = pytest.mark.slow

CORE = "/api/v1/namespaces/default"
LABELS = {"app": "web"}
POD = {"metadata": {"name": "web", "labels": LABELS}, "spec": {"containers": [{"name": "web", "image": "nginx"}]}}
# Each rule of a webhook makes the doctor send another kind of request.
REQUESTS = {
    ("CREATE", "secrets"): f"POST {CORE}/secrets",
    ("CREATE", "podtemplates"): f"POST {CORE}/podtemplates",
    ("CREATE", "pods/eviction"): f"POST {CORE}/pods/web/eviction",
    ("UPDATE", "pods"): f"PATCH {CORE}/pods/web",
    ("UPDATE", "pods/status"): f"PATCH {CORE}/pods/web/status",
    ("DELETE", "pods"): f"DELETE {CORE}/pods/web",
}


@pytest.fixture
async def cluster(tmp_path, monkeypatch):
    monkeypatch.setattr(from_host, "SECOND_LOOK_S", 0)
    async with controllers_in_process.running(tmp_path) as running:
        await running.create(resources.PODS, POD)
        yield running


def webhook(operation, resource, **fields):
    rule = {"operations": [operation], "apiGroups": [""], "resources": [resource]}
    return {"name": f"{operation} {resource}", "rules": [rule], **fields}


async def try_writes(cluster, *webhooks, is_asked=True):
    """Return the outcome of each write by its subject. Only the doctor knows the webhooks, so none stops a write."""
    listing = await lists.run(cluster.client.config)
    objects = listing.objects() | {"validatingwebhookconfigurations": [healthy.obj("guard", webhooks=webhooks)]}
    facts = replace(healthy.facts(), objects=objects, is_asked=is_asked)
    probes = await from_host.run(listing, facts, from_host.WRITE_TIMEOUT_S)
    return {probe.subject: probe.outcome for probe in probes if probe.need is Need.WRITE}


async def test_no_write_of_the_doctor_changes_anything(cluster):
    await cluster.client.request("POST", f"{CORE}/podtemplates", {}, {"metadata": {"name": "web"}, "template": POD})
    webhooks = [webhook(*rule) for rule in REQUESTS]
    # An empty patch would change nothing even without a dry run. For this webhook, the patch adds a label.
    webhooks.append(webhook("UPDATE", "podtemplates", objectSelector={"matchLabels": {"tier": "db"}}))
    before = await lists.run(cluster.client.config)
    cluster.writes.clear()
    outcomes = await try_writes(cluster, *webhooks)
    after = await lists.run(cluster.client.config)
    assert after.items == before.items
    assert set(cluster.writes) >= {*REQUESTS.values(), f"PATCH {CORE}/podtemplates/web"}
    assert set(outcomes.values()) == {Outcome.WORKED}


async def test_a_webhook_that_no_write_has_surely_reached_is_not_said_to_work(cluster):
    conditional = webhook("DELETE", "pods", matchConditions=[{"name": "never", "expression": "false"}])
    outcomes = await try_writes(cluster, conditional, webhook("DELETE", "secrets"))
    assert outcomes["webhook DELETE pods"] is Outcome.UNTRIED
    assert outcomes["webhook DELETE secrets"] is Outcome.UNTRIED


async def test_unasked_the_doctor_sends_only_the_writes_that_no_webhooks_server_can_see(cluster):
    webhooks = [
        webhook("CREATE", "secrets", clientConfig={"url": "https://127.0.0.1:1"}, failurePolicy="Ignore"),
        webhook("DELETE", "pods", clientConfig={"url": "https://127.0.0.1:1"}),
        webhook("CREATE", "configmaps", clientConfig={"service": {"namespace": "default", "name": "gone"}}),
    ]
    cluster.writes.clear()
    outcomes = await try_writes(cluster, *webhooks, is_asked=False)
    assert set(cluster.writes) == {f"POST {CORE}/{resource}" for resource in ("configmaps", "pods", "services")}
    assert outcomes["create secrets in default"] is Outcome.UNTRIED


async def test_unasked_the_doctor_lists_nothing_of_an_aggregated_api(cluster, monkeypatch):
    readings = resources.Resource("example.com", "v1", "readings", "Reading")
    spec = {"group": "example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
    spec["service"] = {"namespace": "default", "name": "meter"}
    await cluster.client.create(resources.APISERVICES, "", {"metadata": {"name": "v1.example.com"}, "spec": spec})
    found = await discovery.discover(cluster.client)
    found.resources.append(resources.Discovered(readings, frozenset({"list"})))

    async def discover(api):
        return found

    monkeypatch.setattr(discovery, "discover", discover)
    for is_asked in (True, False):
        listing = await lists.run(cluster.client.config, is_asked=is_asked)
        listed = {each.resource.resource for each in listing.served}
        assert ("readings" in listed) == is_asked
        assert "podtemplates" in listed


async def test_writes_fail_if_the_server_refuses_the_doctors_credentials(cluster):
    listing = await lists.run(cluster.client.config)
    listing.config = replace(listing.config, token="revoked")
    facts = replace(healthy.facts(), objects=listing.objects())
    probes = await from_host.run(listing, facts, from_host.WRITE_TIMEOUT_S)
    assert {probe.outcome for probe in probes if probe.need is Need.WRITE} == {Outcome.FAILED}


async def test_lists_that_hang_keep_no_other_list_from_being_tried(monkeypatch):
    monkeypatch.setattr(lists, "_TURN_S_MAX", 0.01)
    patience = lists.Patience(timeout_s=60)

    async def hang():
        async with patience.limit():
            await asyncio.Event().wait()

    hanging = [asyncio.create_task(hang()) for _ in range(20)]
    await asyncio.sleep(0)
    async with asyncio.timeout(10), patience.limit():
        assert not any(task.done() for task in hanging)
    for task in hanging:
        task.cancel()
    await asyncio.wait(hanging)
