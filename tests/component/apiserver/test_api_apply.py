"""What server-side apply removes when a manager stops applying a field. Upstream's server must agree."""

import itertools

import pytest

from harness.kube_api import guarded
from harness.kube_api.custom_resources import APPLY, CRDS, MERGE, definition, read, version, widget, widgets
from harness.processes.eventually import eventually
from harness.session import isolation

pytestmark = pytest.mark.slow

DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: %s, %s}
spec:
  selector: {matchLabels: {app: web}}
  strategy: {%s}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: web, %s}], volumes: [{name: data, %s}]}
"""
PROBE = "livenessProbe: {httpGet: {port: 80}}"
BACKUP = """
type: object
properties:
  size: {type: integer}
  backup:
    type: object
    required: [bucket]
    properties: {bucket: {type: string}, copies: {type: integer, default: 3}}
"""
_numbers = itertools.count()


@pytest.fixture(scope="module", params=guarded.SERVERS)
def api(request, tmp_path_factory):
    with isolation.sealed(), guarded.running(tmp_path_factory.mktemp("apply"), request.param) as server:
        yield server


class Deployment:
    def __init__(self, api):
        self.api = api
        self.name = f"web-{next(_numbers)}"
        self.path = f"/apis/apps/v1/namespaces/default/deployments/{self.name}"

    def apply(self, manager="operator", metadata="", strategy="", container="", volume="emptyDir: {}"):
        body = read(DEPLOYMENT % (self.name, metadata, strategy, container, volume))
        return self.api("PATCH", f"{self.path}?fieldManager={manager}", body, content_type=APPLY)


def accepted(answer):
    assert answer.status in (200, 201), answer.body
    return answer.body


def pod_spec(answer):
    return accepted(answer)["spec"]["template"]["spec"]


@pytest.mark.parametrize("before", ["rollingUpdate: {}", "rollingUpdate: {maxSurge: 1}"])
def test_a_struct_that_was_applied_is_removed_with_its_defaults(api, before):
    web = Deployment(api)
    accepted(web.apply(strategy=f"type: RollingUpdate, {before}"))
    assert accepted(web.apply(strategy="type: Recreate"))["spec"]["strategy"] == {"type": "Recreate"}


def test_a_struct_that_is_only_a_default_stays(api):
    web = Deployment(api)
    accepted(web.apply(strategy="type: RollingUpdate"))
    assert "spec.strategy.rollingUpdate: Forbidden" in web.apply(strategy="type: Recreate").body["message"]


def test_a_probe_and_a_volume_can_change_their_kind(api):
    web = Deployment(api)
    accepted(web.apply(container=PROBE, volume="configMap: {name: data}"))
    changed = pod_spec(web.apply(container="livenessProbe: {tcpSocket: {port: 80}}"))
    assert "httpGet" not in changed["containers"][0]["livenessProbe"]
    assert changed["volumes"] == [{"name": "data", "emptyDir": {}}]


def test_a_probe_stays_until_its_last_manager_drops_it(api):
    web = Deployment(api)
    for manager in ("first", "second"):
        accepted(web.apply(manager, container=PROBE))
    assert pod_spec(web.apply("first"))["containers"][0]["livenessProbe"]["periodSeconds"] == 10
    assert "livenessProbe" not in pod_spec(web.apply("second"))["containers"][0]


def test_a_map_keeps_the_entries_of_another_manager_and_the_object_keeps_its_identity(api):
    web = Deployment(api)
    created = accepted(web.apply(metadata="labels: {mine: a}, annotations: {mine: a}"))["metadata"]
    accepted(api("PATCH", web.path, {"metadata": {"labels": {"theirs": "b"}}}, content_type=MERGE))
    changed = accepted(web.apply())["metadata"]
    assert (changed["labels"], changed["uid"]) == ({"theirs": "b"}, created["uid"])
    assert "annotations" not in changed


def test_a_custom_resource_loses_a_struct_with_a_required_and_a_defaulted_field(api):
    api.create(CRDS, definition("apply.example.test", version("v1", BACKUP)))
    api_version = "apply.example.test/v1"
    eventually(lambda: api("GET", widgets(api_version)).status == 200)

    def apply(spec):
        path = f"{widgets(api_version)}/a?fieldManager=operator"
        return accepted(api("PATCH", path, widget(api_version, spec=spec), content_type=APPLY))["spec"]

    assert apply({"size": 1, "backup": {"bucket": "b"}})["backup"] == {"bucket": "b", "copies": 3}
    assert apply({"size": 1}) == {"size": 1}
