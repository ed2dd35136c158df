"""What users have stored opens whole in every later release. `formats/` has a stopped cluster for each format version,
as its release wrote it.

In them: namespace shop with a deployment, a service, a secret and a cron job; a backup with the ConfigMap colours,
which was deleted afterwards. Only their certificates were signed again, to hold as long as their authority. HACKING.md
names the commit of each version.
"""

import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.cluster import Cluster

FORMATS = sorted(Path(__file__).with_name("formats").glob("*.tar.xz"))


@pytest.mark.parametrize("stored", FORMATS, ids=lambda path: path.name.partition(".")[0])
def test_a_cluster_of_an_earlier_release_opens_whole(
    stored: Path, new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster = new_cluster("first", place=tmp_path)
    with tarfile.open(stored) as archive:
        archive.extraction_filter = lambda member, _: member  # links of a machine lead to places of that machine
        archive.extractall(cluster.home)
    cluster.up()
    shop = cluster.kubectl.in_namespace("shop")
    shop("rollout", "status", "deployment/web", "--timeout=120s", timeout_s=130)
    assert shop.jsonpath("{.data.word}", "secret", "key") == "c2VzYW1l"
    assert shop.jsonpath("{.spec.schedule}", "cronjob", "tick") == "*/5 * * * *"
    assert shop.jsonpath("{.spec.type}", "service", "web") == "NodePort"
    assert "colours" not in shop("get", "configmaps")
    assert cluster.run("restore", "--yes", timeout_s=180).returncode == 0
    assert shop.jsonpath("{.data.wall}", "configmap", "colours") == "grün"
    cluster.remove()
