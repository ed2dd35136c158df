"""A cluster that another build of kubette runs can be stopped, and nothing else."""

from collections.abc import Callable

import pytest

import kubette
from harness.clusters.cluster import Cluster
from kubette.machines import builds, layout
from kubette.stdx import package

REFUSED = ("status", "up", "ssh cp1 true", "clock +1h", "chaos list", "backup", "checkpoint", "doctor", "fork second")


@pytest.mark.parametrize("build", ["", f"{package.VERSION} 0123456789ab"])
def test_only_a_stop_reaches_the_cluster(build: str, new_cluster: Callable[..., Cluster]) -> None:
    if build and builds.own() == package.VERSION:
        pytest.skip("this installation does not know its commit")
    cluster = new_cluster("upgraded")
    cluster.up("--machines-only", "--workers=1")
    layout.Layout(cluster.home / cluster.name).lock_file.write_text(build)

    for line in REFUSED:
        done = cluster.run(*line.split())
        assert done.returncode == 1, line
        assert "another build of kubette" in done.stderr, line
        assert "kubette down --name upgraded" in done.stderr, line
    opened = kubette.Cluster.open(cluster.name, home=cluster.home)
    for attempt in (opened.status, lambda: opened.clock.step(60), lambda: opened.chaos.kill("node01")):
        with pytest.raises(kubette.ClusterError, match="another build of kubette"):
            attempt()

    if build:
        opened.stop()
    else:
        assert "stopped" in cluster("down")
    cluster.up()
    assert cluster.on("node01", "hostname") == "node01\n"
    assert opened.clock.offset() == 0
    cluster.remove()
