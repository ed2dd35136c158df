"""The cleaner of legacy tokens makes one pass a day, and only logs its failures."""

import pytest

from harness.kube_api.controllers_in_process import running
from kubette.apimachinery import meta, status
from kubette.client.resources import CONFIGMAPS, NAMESPACES, SECRETS, SERVICEACCOUNTS
from kubette.client.rest import Client
from kubette.kube_controller_manager.legacy_token_cleaner import controller, plan

pytestmark = pytest.mark.slow

LONG_AGO = "2001-01-01"


async def test_a_token_that_cannot_be_deleted_saves_no_other(tmp_path, monkeypatch):
    delete = Client.delete

    async def guarded_delete(client, resource, namespace, name, **options):
        if name == "guarded":
            raise status.internal("failed calling webhook")
        return await delete(client, resource, namespace, name, **options)

    monkeypatch.setattr(Client, "delete", guarded_delete)
    invalid = {plan.INVALID_SINCE: LONG_AGO}
    tokens = {"guarded": invalid, "invalid": invalid, "unused": {}}
    async with running(tmp_path, "serviceaccount") as cluster:
        await cluster.create(NAMESPACES, {"metadata": {"name": "kube-system"}})
        tracking = {"metadata": {"name": controller.TRACKING}, "data": {"since": LONG_AGO}}
        await cluster.client.create(CONFIGMAPS, "kube-system", tracking)
        await cluster.patch(SERVICEACCOUNTS, "default", {"secrets": [{"name": name} for name in tokens]})
        annotations = {"kubernetes.io/service-account.name": "default"}
        for name, labels in tokens.items():
            metadata = {"name": name, "labels": labels, "annotations": annotations}
            await cluster.create(SECRETS, {"metadata": metadata, "type": plan.TYPE})

        period = "--legacy-service-account-token-clean-up-period=1us"
        await cluster.start_controllers("legacy-serviceaccount-token-cleaner-controller", flags=[period])

        await cluster.until(lambda: plan.INVALID_SINCE in meta.labels(cluster.get(SECRETS, "unused")))
        assert [meta.name(secret) for secret in cluster.all(SECRETS)] == ["guarded", "unused"]
