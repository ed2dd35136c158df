"""Audit events on their way to a webhook on loopback."""

import pytest

from harness.kube_api import api_in_process, auth_servers, extension_server
from harness.kube_api.extension_server import Raw
from harness.processes.eventually import eventually_async

POLICY = """
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules: [{level: Request, resources: [{resources: [configmaps]}]}]
"""


@pytest.fixture
def webhook(tmp_path):
    with extension_server.running(tmp_path) as server:
        yield server


def serving(directory, webhook, *settings):
    (directory / "policy").write_text(POLICY)
    kubeconfig = auth_servers.webhook_kubeconfig(directory, webhook, "audit", lambda _: {})
    flags = [f"--audit-webhook-{one}" for one in (f"config-file={kubeconfig}", *settings)]
    return api_in_process.serving(directory, [f"--audit-policy-file={directory}/policy", *flags])


async def create(api, name, size=1):
    body = {"metadata": {"name": name}, "data": {"a": size * "x"}}
    assert (await api("POST", "/api/v1/namespaces/default/configmaps", body)).status == 201


def batches(webhook):
    def names(asked):
        return "".join(event["objectRef"]["name"] for event in asked.body["items"])

    return sorted(map(names, webhook.asked))


async def test_a_full_batch_goes_at_once_and_the_rest_at_the_shutdown(tmp_path, webhook):
    async with serving(tmp_path, webhook, "batch-max-size=2", "batch-max-wait=1h") as api:
        await create(api, "a")
        await create(api, "b")
        assert await eventually_async(lambda: batches(webhook)) == ["ab"]
        await create(api, "c")
    assert batches(webhook) == ["ab", "c"]


async def test_a_batch_that_has_waited_is_sent_until_the_webhook_takes_it(tmp_path, webhook):
    async with serving(tmp_path, webhook, "batch-max-wait=1ms", "initial-backoff=1ms") as api:
        webhook.paths["/audit"] = lambda _: Raw(400) if len(webhook.asked) < 3 else {}
        await create(api, "a")
        await eventually_async(lambda: len(webhook.asked) >= 3)
    assert batches(webhook) == ["a", "a", "a"]


async def test_events_batches_and_the_buffer_have_limits(tmp_path, webhook):
    limits = ["truncate-max-event-size=5000", "truncate-max-batch-size=6000", "batch-buffer-size=3"]
    async with serving(tmp_path, webhook, "truncate-enabled", "batch-max-wait=1h", *limits) as api:
        for name, size in {"a": 9000, "b": 3000, "c": 3000, "d": 1}.items():
            await create(api, name, size)
        assert 'apiserver_audit_error_total{plugin="buffered"} 1\n' in (await api("GET", "/metrics")).body
    assert batches(webhook) == ["ab", "c"]
    truncated, whole = max((asked.body["items"] for asked in webhook.asked), key=len)
    assert truncated["annotations"]["audit.k8s.io/truncated"] == "true"
    assert whole.keys() - truncated.keys() == {"requestObject"}
