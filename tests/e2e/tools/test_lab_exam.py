"""An exam as a candidate sees it in real terminals."""

import json
import shlex
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.clusters.learner import lab
from harness.processes.terminal import Terminal

pytestmark = pytest.mark.long

RENAME = {
    "title": "Rename",
    "task": "Move /srv/old to /srv/new, and keep /srv/other.",
    "setup": "touch /srv/old /srv/other",
    "check": [
        {"run": "test -e /srv/new", "missing": "new is not there"},
        {"run": "test -e /srv/other", "missing": "other is gone"},
    ],
    "solve": "mv /srv/old /srv/new",
    "explanation": "A move keeps the file.",
}


def test_an_exam_gives_no_answer_warns_of_its_end_and_counts_half_the_work(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster = new_cluster("exam")
    cluster.up("--workers=0")
    tool = {"run": "false", "missing": "it needs a tool on $MACHINE"}
    for name, more in {"rename": {}, "tooled": {"requires": [tool]}, "wide": {"needs": ["node01"]}}.items():
        (tmp_path / f"{name}.yaml").write_text(json.dumps(RENAME | more))

    with (
        Terminal(["sh"], cluster.environment, tmp_path) as host,
        Terminal(cluster.command("ssh", "controlplane"), cluster.environment, tmp_path) as login,
    ):
        host.type(shlex.join(cluster.command("lab", "exam", str(tmp_path), "--time=25s")) + "\n")
        host.wait_for("wide: it needs node01")
        host.wait_for("tooled: it needs a tool on controlplane")
        host.wait_for("The task is ready.")
        login.type("mv /srv/other /srv/new\n")
        assert "would give its answers away" in cluster.run("doctor").stderr
        for terminal in (host, login):
            terminal.wait_for("left in the exam")
            terminal.wait_for("time is up")

    result = lab(cluster, "finish")
    assert "a score of 50%" in result
    assert RENAME["explanation"] in result
    assert "findings" in json.loads(cluster.run("doctor", "-o", "json").stdout)
    cluster.remove()
