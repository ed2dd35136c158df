"""Custom resources on two API servers over one etcd, for kubectl and Helm."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from harness.kube_api.custom_resources import converting, definition, version, widget, widgets
from harness.processes.kubectl import Kubectl
from harness.session import judges

pytestmark = [pytest.mark.needs("etcd"), pytest.mark.needs("kubectl"), pytest.mark.slow]

SIZED = (
    "{type: object, properties: {size: {type: integer, description: How many., x-validations: [{rule: self >= oldSelf, "
    "message: only grows}]}}}"
)


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Kubectl]]:
    directory = tmp_path_factory.mktemp("servers")
    environment = {**os.environ, "HOME": str(directory)}
    with (
        apiserver.running(directory / "first") as first,
        apiserver.running(directory / "second", etcd=first.etcd) as second,
    ):
        yield [
            Kubectl(judges.find("kubectl") or "kubectl", one.kubeconfig, environment=environment)
            for one in (first, second)
        ]


def test_what_one_server_established_is_watched_on_the_other_until_it_is_gone(
    servers: list[Kubectl], tmp_path: Path
) -> None:
    first, second = servers
    counted = version(
        "v2", "{type: object, properties: {count: {type: integer}}}", selectableFields=[{"jsonPath": ".spec.count"}]
    )
    sized = version(
        spec=SIZED, subresources={"scale": {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}}
    )
    with converting(tmp_path) as converter:
        first.apply(definition("a.example", sized, counted, conversion=converter.conversion))
        first.wait("condition=Established", "crd/widgets.a.example")
        second.apply(widget("a.example/v1", spec={"size": 1}))
        assert "How many." in second("explain", "widgets.spec.size", "--api-version=a.example/v1")
        with second.follow("get", "--raw", widgets("a.example/v2") + "?watch=1&fieldSelector=spec.count!=2") as events:
            assert '"count":1' in events.until("ADDED")
            first.apply(widget("a.example/v1", spec={"size": 2}))
            assert '"count":1' in events.until("DELETED")
            first("scale", "widgets.v1.a.example/a", "--replicas=3")
            assert '"count":3' in events.until("ADDED")
            first("delete", "crd/widgets.a.example")
            assert '"count":3' in events.until("DELETED")
            assert events.process.wait(60) == 0
    assert "a.example" not in second("api-versions")


@pytest.mark.needs("helm")
def test_helm_installs_a_chart_with_its_definitions(servers: list[Kubectl], tmp_path: Path) -> None:
    first, second = servers
    names = {"plural": "widgets", "kind": "Widget", "shortNames": ["wd"], "categories": ["toys"]}
    sized = version(
        spec=SIZED, additionalPrinterColumns=[{"name": "Size", "type": "integer", "jsonPath": ".spec.size"}]
    )
    files = {
        "Chart.yaml": "{apiVersion: v2, name: toys, version: 1.0.0}",
        "crds/widgets.yaml": json.dumps(definition("helm.example", sized, names=names)),
        "templates/widget.yaml": (
            "apiVersion: helm.example/v1\nkind: Widget\nmetadata: {name: a}\nspec:\n  size: {{ .Values.size }}\n"
        ),
    }
    chart = tmp_path / "toys"
    for name, text in files.items():
        (chart / name).parent.mkdir(exist_ok=True)
        (chart / name).write_text(text)

    def helm(*words: str) -> str:
        environment = {"HOME": str(tmp_path), "KUBECONFIG": str(first.kubeconfig)}
        done = subprocess.run(
            [judges.find("helm") or "helm", *words],
            env=environment,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        return done.stdout + done.stderr

    assert "STATUS: deployed" in helm("install", "toys", str(chart), "--set=size=1")
    assert "REVISION: 2" in helm("upgrade", "toys", str(chart), "--set=size=2")
    assert "only grows" in helm("upgrade", "toys", str(chart), "--set=size=1")
    assert "wd" in second("api-resources", "--categories=toys")
    assert second("get", "wd").split() == ["NAME", "SIZE", "a", "2"]
    assert "uninstalled" in helm("uninstall", "toys")
    assert second("get", "toys") == ""
