"""The comparison of scripts/judge-breakages overlooks accidents, and nothing else."""

import importlib
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

LINE = 'E0102 03:04:05.678901     12 run.go:72] "command failed" err=<\n\tno socket\n\ton node01\n >'


@pytest.fixture
def symptoms(monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.syspath_prepend(Path(__file__).parents[3] / "scripts")
    return importlib.import_module("judging.symptoms")


def logs(line: str) -> dict[str, Any]:
    return {"logs": {"kubelet": line.splitlines()}}


@pytest.mark.parametrize(
    ("change", "aspects"),
    [
        (logs(LINE.replace("12 run.go:72", "7 run.py").replace("node01", "node03")), set()),
        ({"events": ["Normal Starting node01: Starting kubelet."]}, set()),
        (logs(LINE.replace("no socket", "no file")), {"log"}),
        (logs(LINE.replace("E0102", "W0102")), {"log"}),
        ({"units": ["ExecMainStatus=2"]}, {"units"}),
        ({"containers": ["etcd Exited 1 Error"]}, {"containers"}),
        ({"conditions": ["Ready=False"]}, {"conditions"}),
        ({"events": ["Warning Rebooted node01: x"]}, {"events"}),
        ({"kubectl": "exit code 0: hello"}, {"kubectl"}),
    ],
)
def test_each_aspect_counts(symptoms: Any, change: dict[str, Any], aspects: set[str]) -> None:
    breakage = symptoms.Breakage("name", "kubelet", "true", "command failed", "cause")
    real = symptoms.Symptoms(units=["ExecMainStatus=1"], **logs(LINE))
    assert {line.split(",")[0] for line in symptoms.differences(breakage, replace(real, **change), real)} == aspects


def test_a_breakage_without_effect_neither_agrees_nor_is_diagnosed(symptoms: Any) -> None:
    for breakage in importlib.import_module("judging.breakages").load():
        nothing = symptoms.Symptoms(findings=["[node-not-ready] node/node01: NotReady"])
        assert symptoms.differences(breakage, nothing, nothing)
        assert not symptoms.is_diagnosed(breakage, nothing)
        re.compile(breakage.line)
