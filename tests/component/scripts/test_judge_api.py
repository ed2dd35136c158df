"""`scripts/judge-api` beside upstream's server; and what only a whole process of ours shows of its kinds."""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from harness.processes.eventually import eventually
from harness.session import judges

ROOT = Path(__file__).parents[3]
pytestmark = pytest.mark.slow


@pytest.mark.root
@pytest.mark.needs("kube-apiserver", "current-etcd")
def test_both_servers_have_the_same_resources_and_print_the_same() -> None:
    command = [sys.executable, ROOT / "scripts/judge-api", "Pod", "--changes=2", "--sequences=20"]
    judged = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    report = judged.stdout
    *table, sequences = report.splitlines()[-10:]
    rows = {way: figures for way, _, *figures in map(str.split, table)}
    assert list(rows) == ["resources", "defaults", "create", "merge", "strategic", "apply", "status", "get", "table"]
    assert rows["resources"] == rows["defaults"] == rows["get"] == rows["table"] == ["100.00"] * 4, report
    assert sequences.startswith("20 of 20 sequences agree"), report
    assert judged.returncode == 0, report


def test_a_needless_write_is_a_known_difference_only_if_it_is_upstreams(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(ROOT / "scripts")
    from judging.differences import Difference, sort_out

    request = "sequence Job\n    operator: apply / {}"
    ours = Difference("sequence", request, "written", "unchanged", "")
    upstreams = Difference("sequence", request, "unchanged", "written", "")
    new, known = sort_out([ours, upstreams], minor=34)
    assert new == [ours]
    assert known.total() == 1


@pytest.mark.needs("kube-apiserver")
def test_the_table_of_structs_is_that_of_upstreams_program(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(ROOT / "scripts")
    from judging import struct_table

    committed = (ROOT / "components/kubette/apimachinery/go_structs.json").read_text()
    assert struct_table.made_of(Path(*apiserver.real())).splitlines() == committed.splitlines(), (
        "scripts/judge-api --write-structs"
    )
    committed = (ROOT / "components/kubette/apimachinery/zero_values.json").read_text()
    assert struct_table.zero_values_of(Path(*apiserver.real())).splitlines() == committed.splitlines(), (
        "scripts/judge-api --write-structs"
    )


@pytest.mark.needs("etcd")
def test_a_server_that_advertises_loopback_gets_ready_and_tells_which_flow_schemas_dangle(
    tmp_path, monkeypatch
) -> None:
    monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", "v1.36.0")  # Later releases refuse such an address.
    with apiserver.running(tmp_path, ["--advertise-address=127.0.0.1"]) as server:

        def kubectl(*words: str) -> str:
            return subprocess.check_output(
                [judges.find("kubectl"), f"--kubeconfig={server.kubeconfig}", f"--cache-dir={tmp_path}", *words],
                text=True,
            )

        def reason() -> str:
            return kubectl("get", "flowschema/global-default", "-o=jsonpath={.status.conditions[0].reason}")

        kubectl("delete", "prioritylevelconfiguration/global-default")
        eventually(reason, lambda found: found == "NotFound")
        kubectl(
            "patch",
            "flowschema/global-default",
            "-p",
            '{"spec": {"priorityLevelConfiguration": {"name": "catch-all"}}}',
        )
        eventually(reason, lambda found: found == "Found")
