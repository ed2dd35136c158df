"""What a failure report says about an operator when there are several API servers, or none."""

import dataclasses

import pytest

import kubette
from kubette.cluster import config
from kubette.machines import layout
from kubette.testing import operator_report


@pytest.fixture
def cluster(tmp_path):
    cluster_dir = layout.Layout(tmp_path)
    planned = config.plan(kubette.ClusterConfig(name="a", control_planes=3, workers=0))
    cluster_dir.save(dataclasses.replace(planned, joined=tuple(machine.name for machine in planned.machines)))
    return kubette.Cluster(cluster_dir)


def test_the_requests_of_this_test_to_all_servers_are_merged_by_time(cluster, monkeypatch):
    times = {"controlplane": [1, 4], "controlplane02": [3, 5], "controlplane03": []}
    request = {"user": "jane", "agent": "kopf/1", "verb": "get", "resource": "nodes", "name": "a", "code": 200}
    monkeypatch.setattr(operator_report, "_recorded", lambda _, name, __: [{**request, "time": t} for t in times[name]])
    assert dict(operator_report.last_requests(cluster, since=2)) == {
        "last requests of kopf/1 as jane": [f"00:00:0{second}.000000 200 get nodes a" for second in (3, 4, 5)]
    }


def test_a_stopped_cluster_does_not_break_the_report(cluster):
    assert list(operator_report.custom_resources(cluster)) == []
    sections = dict(operator_report.last_requests(cluster, since=0))
    assert sections["requests to controlplane02"] == ["cannot read them: the machine is off"]
