"""Modules and names that have moved keep working under their old names."""

import asyncio
import os
import random
import re
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import dnslib
import pytest

from harness.releases import history
from kubette import former
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.cluster_dns.zone import Zone
from kubette.component_base.monitoring.metrics import Registry
from kubette.former import table
from kubette.kubelet.cri.cri_client import CriClient
from kubette.tools.chaos.targets import Site
from kubette.tools.lab import library

pytestmark = [pytest.mark.slow, pytest.mark.more]  # scripts/lint runs this file.

ROOT = Path(__file__).parents[2]
ADVICE = """These released names no longer work, and users' programs may rely on them (docs/upgrading.md).
- If you have renamed or moved something, give its old name a row in components/kubette/former/names.txt.
- If it has no successor, move its code into components/kubette/former/, and give it a row too.
- Put a new argument last, with a default. For any other change of arguments, write an adapter in
  components/kubette/former/arguments.py, give it a row, and test it in tests/unit/test_former_arguments.py.
"""
# It runs in a new interpreter, because the order of imports matters: the old name must work when it comes first.
COMPARE = """
import importlib, pkgutil, sys
for old, new in zip(sys.argv[1::2], sys.argv[2::2]):
    if "." in old.partition(":")[2] or old.endswith("()"):
        assert pkgutil.resolve_name(old.removesuffix("()")), old
        continue
    if ":" in old:
        assert pkgutil.resolve_name(old) is pkgutil.resolve_name(new), old
        continue
    if not old.endswith(".*"):
        assert importlib.import_module(old) is importlib.import_module(new), old
    old, new = old.removesuffix(".*"), new.removesuffix(".*")
    for found in pkgutil.walk_packages(getattr(importlib.import_module(new), "__path__", []), new + "."):
        if not found.name.endswith(".__main__"):
            name = old + found.name.removeprefix(new)
            assert importlib.import_module(name) is importlib.import_module(found.name), name
"""


def python(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, *words], capture_output=True, text=True, check=False)


@pytest.mark.needs("git")
def test_every_released_name_still_works_with_its_arguments():
    try:
        history.require(ROOT, history.RELEASES)
    except history.MissingHistoryError as error:
        if os.environ.get("CI") == "true":
            pytest.fail(str(error), pytrace=False)
        pytest.skip(str(error))
    # In this process, an earlier test's import or patch could make a lost name look present.
    command = [sys.executable, "-m", "harness.releases.comparison", ROOT]
    environment = {**os.environ, "PYTHONPATH": f"{ROOT / 'components'}:{ROOT / 'tests'}"}
    lost = subprocess.check_output(command, env=environment, text=True)
    if lost:
        pytest.fail(f"{ADVICE}\n{lost}", pytrace=False)


def test_every_old_name_is_the_same_object_as_its_new_name():
    words = []
    for old, new in table.ROWS.items():
        words += [old, new]
    assert "kubette.cli.chaos.*" in words
    assert python("-c", COMPARE, *words).stderr == ""


def test_old_modules_can_be_imported_from_their_old_packages():
    source = (
        "from kubette.cli.chaos import api, journal; from kubette.machines.way_out import carriers; print(api.__name__)"
    )
    assert python("-c", source).stdout == "kubette.tools.chaos.api\n"


def test_python_runs_a_module_by_its_old_name():
    """Without its arguments the tracer fails in its own code, which shows that it ran as the main module."""
    old = python("-m", "kubette.cli.chaos.tracer")
    new = python("-m", "kubette.tools.chaos.tracer")
    assert old.returncode == new.returncode != 0
    assert old.stderr.splitlines()[-1] == new.stderr.splitlines()[-1]


@pytest.mark.parametrize("name", ["kubette.nothing", "kubette.cli.nothing", "kubette.cli.chaos.nothing"])
def test_a_name_that_never_existed_is_still_not_found(name):
    assert f"No module named '{name}'" in python("-c", f"import {name}").stderr


def test_former_attributes_and_methods_of_classes_work():
    assert Site("directory").place == "directory"

    class Client(CriClient):
        def __init__(self):
            pass

        async def container_details(self, container_id):
            return SimpleNamespace(pid=len(container_id))

    assert asyncio.run(Client().container_pid("abc")) == 3


def test_an_exercise_still_names_its_rows():
    exercises = library.load()
    assert exercises["etcd-backup"].rows == ("B05", "B12", "B13", "B14")
    assert exercises["taint"].rows == ("S02",)
    assert sum(1 for exercise in exercises.values() if exercise.rows) == 41


DROP_ON_A_BRIDGE = """
import subprocess, types
from kubette.stdx import nftables as nft
from kubette.tools.chaos import network_faults, sides

def rules():
    return subprocess.run(["nft", "list", "ruleset"], capture_output=True, text=True, check=True).stdout

fault = network_faults.Partition(types.SimpleNamespace(switch=lambda: "/proc/self/ns/net"), None)
fault.memo["number"] = 7
fault.gateway = sides.ranges(["10.0.0.1"])
directions = sides.directions(sides.ranges(["10.0.0.2"]), sides.ranges(["10.0.0.3"]), one_way=False)
fault.drop(directions, {nft.PREROUTING: b"", nft.OUTPUT: b""}, is_wired=True)
print(rules())
fault.clean_up()
assert not rules()
"""


@pytest.mark.needs("nft")
def test_a_network_fault_still_writes_its_rules_for_a_bridge():
    command = ["unshare", "--map-root-user", "--net", sys.executable, "-c", DROP_ON_A_BRIDGE]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if "CONFIG_NF_TABLES_BRIDGE" in done.stderr:
        pytest.skip("this kernel's packet filter does not work on bridges")
    assert done.returncode == 0, done.stderr
    assert "table bridge kubette-chaos-7" in done.stdout
    assert "ip saddr @from1-IPv4 ip daddr @to1-IPv4 drop" in done.stdout
    assert "ip saddr @from0-IPv4 ip daddr @to0-IPv4 ip saddr @gateway-IPv4 drop" in done.stdout


def test_the_retired_dns_server_still_responds():
    from kubette.cluster_dns.corefile import parse
    from kubette.cluster_dns.resolver import Resolver

    assert parse(".:53 {\n kubernetes cluster.local\n}\nother:54 {\n whoami\n}").stubs[0].port == 54
    resolver = Resolver(Zone("cluster.local"), None, 30, QueryMetrics(Registry()), random.Random(1))
    wire = asyncio.run(
        resolver.resolve(dnslib.DNSRecord.question("dns-version.cluster.local", "TXT").pack(), tcp=False)
    )
    assert len(dnslib.DNSRecord.parse(wire).rr) == 1


def test_no_live_module_holds_a_former_name():
    marker = re.compile(r"#.*\bformer (name|place)|^(def )?__getattr__\b|^__path__\b", re.MULTILINE | re.IGNORECASE)
    source = Path(former.__file__).parents[1]
    live = [path for path in source.rglob("*.py") if path.parent.name != "former" and path.name != "k8s.py"]
    assert [str(path.relative_to(source)) for path in live if marker.search(path.read_text())] == []


def test_importing_kubette_loads_only_the_table():
    source = "import sys, kubette; print([name for name in sys.modules if name.startswith('kubette.')])"
    assert python("-c", source).stdout == "['kubette.former.table', 'kubette.former']\n"
