"""The real etcd serves the snapshot that the importer writes, and the importer reads the real etcd's files."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from harness.samples import cluster_files as files
from harness.session import judges
from kubette.importer.reading import database, inputs

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "etcdctl")]


def run(program: str, *args: object) -> bytes:
    command = [judges.find(program) or program, *map(str, args)]
    return subprocess.run(command, env={**os.environ, "ETCDCTL_API": "3"}, capture_output=True, check=True).stdout


def test_objects_pass_through_the_real_etcd_unchanged(tmp_path: Path) -> None:
    contents = files.read(tmp_path, files.as_json(files.listed(*[files.pod(f"p{number}") for number in range(50)])))
    database.write(tmp_path / "copy.db", contents)
    restorer = "etcdutl" if judges.find("etcdutl") else "etcdctl"  # etcdutl came with 3.5.
    run(restorer, "snapshot", "restore", tmp_path / "copy.db", "--data-dir", tmp_path / "etcd")
    with apiserver.running_etcd(tmp_path) as url:
        listing = json.loads(run("etcdctl", "--endpoints", url, "get", "--prefix", "/registry/pods/", "-w", "json"))
        run("etcdctl", "--endpoints", url, "del", "/registry/pods/shop/p0")
        run("etcdctl", "--endpoints", url, "snapshot", "save", tmp_path / "saved.db")
    assert (listing["count"], listing["header"]["revision"]) == (50, 51)
    del contents.entries[b"/registry/pods/shop/p0"]
    assert inputs.read([str(tmp_path / "saved.db")]).entries == contents.entries
    assert inputs.read([str(tmp_path / "etcd")]).entries == contents.entries
    without_hash = (tmp_path / "saved.db").read_bytes()[:-32]
    assert "the SHA-256 at its end is missing" in files.refusal(tmp_path, without_hash)
