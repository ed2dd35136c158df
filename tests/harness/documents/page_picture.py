"""The picture of the page that the README shows, taken of a cluster that is made for it: a request has run through, and
a control plane is cut off.
"""

import tempfile
from pathlib import Path

from playwright.sync_api import expect

from harness.clusters.cluster import Cluster
from harness.documents import page as pages


def take(target: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="kubette-picture-") as folder:
        cluster = Cluster("kubette", Path(folder))
        try:
            cluster.up("--control-planes=3", "--offline")
            with (
                pages.served(cluster) as served,
                pages.chromium() as browser,
                pages.opened(browser, served.url) as page,
            ):
                cluster.kubectl("create", "deployment", "shop", "--image=nginx", "--replicas=4")
                cluster.kubectl("rollout", "status", "deployment/shop", timeout_s=120)
                page.get_by_role("button", name="Request").click()
                page.get_by_role("button", name="Run", exact=True).click()
                expect(page.get_by_text("Rules written on")).to_have_count(5)
                page.get_by_role("button", name="Stop").click()
                page.get_by_role("button", name="Clear the commands that have ended").click()  # room for more steps
                cluster("chaos", "partition", "controlplane03")
                expect(page.get_by_role("table")).to_contain_text("no leader")
                expect(page.get_by_text("quorum: 2 of 3")).to_be_visible()
                expect(page.get_by_role("alert")).to_have_count(0)
                expect(page.get_by_text("The cluster is degraded.")).to_be_visible()
                page.mouse.move(0, 0)
                page.screenshot(path=target, animations="disabled")
        finally:
            cluster.remove()
