"""A cluster whose components are units is operated with systemctl, and from the web page."""

import re

import pytest
from playwright.sync_api import expect

from harness.clusters import control_plane
from harness.clusters.cluster import CONTROL_PLANE
from harness.documents import page as pages
from harness.processes.eventually import eventually

pytestmark = pytest.mark.needs("curl")

UNITS = " ".join(CONTROL_PLANE)


@pytest.fixture(scope="module")
def units(new_cluster):
    cluster = new_cluster("units")
    cluster.up("--style=systemd", "--workers=1")
    yield cluster
    cluster.remove()


def test_an_edited_unit_takes_effect_after_the_control_plane_was_stopped_and_started(units):
    low_port = ("create", "service", "nodeport", "low", "--tcp=80", "--node-port=20080", "--dry-run=server")
    assert "The range of valid ports is 30000-32767" in units.kubectl.run(*low_port).stderr
    units.kubectl("create", "deployment", "web", "--image=nginx", "--replicas=0")

    units.typed("controlplane", f"systemctl stop {UNITS}")
    assert units.refused("controlplane", f"systemctl is-active {UNITS}").split() == ["inactive"] * len(CONTROL_PLANE)
    assert not control_plane.process(units, "kube-apiserver")

    units.typed("controlplane", "sed -i s/30000-32767/20000-32767/ /etc/systemd/system/kube-apiserver.service")
    units.typed("controlplane", f"systemctl daemon-reload && systemctl start {UNITS}")
    eventually(lambda: units.kubectl(*low_port), timeout_s=120)
    units.typed("node01", "systemctl restart containerd kubelet kube-proxy")
    units.kubectl("scale", "deployment/web", "--replicas=2")
    units.kubectl.wait("jsonpath={.status.readyReplicas}=2", "deployment/web", timeout_s=180)


@pytest.mark.needs("chromium")
def test_the_web_page_follows_the_cluster_and_changes_it(units):
    with pages.served(units) as served, pages.chromium() as browser, pages.opened(browser, served.url) as page:
        machine = pages.region(page, "node01")
        expect(machine).to_be_visible()
        units.kubectl("run", "shown", "--image=nginx", '--overrides={"spec":{"nodeName":"node01"}}')
        expect(machine.get_by_role("button", name=re.compile("^shown.* Running"))).to_be_visible()
        pages.button(machine, "node01").click()
        pages.button(pages.region(page, "Details"), "Drain").click()
        units.kubectl.wait("jsonpath={.spec.unschedulable}=true", "node/node01")
