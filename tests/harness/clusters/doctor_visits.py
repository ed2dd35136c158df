"""Waits for what `kubette doctor` says. A visit takes seconds of CPU time, so `eventually` would ask too often."""

import json
from collections.abc import Callable
from typing import Any

from harness.clusters.cluster import Cluster
from kubette.stdx import polling

TIMEOUT_S = 240.0  # A component's back-off may be far along.
PAUSE_S = 8.0

Findings = list[dict[str, Any]]


def wait_for(cluster: Cluster, is_expected: Callable[[Findings], object]) -> None:
    wait_for_report(lambda: cluster.run("doctor", "-o", "json").stdout, is_expected)


def has_no_error(findings: Findings) -> bool:
    return all(finding["severity"] != "error" for finding in findings)


def wait_for_report(ask: Callable[[], str], is_expected: Callable[[Findings], object]) -> None:
    for _ in polling.Attempts(TIMEOUT_S, PAUSE_S):
        findings = json.loads(ask())["findings"]
        if is_expected(findings):
            return
        print(f"The doctor finds: {[finding['id'] for finding in findings]}")
    raise AssertionError(f"the doctor still finds: {json.dumps(findings, indent=1)}")


def wait_healthy(cluster: Cluster, *accepted: str) -> None:
    """Wait until the doctor finds no conditions but the `accepted` ones."""
    wait_for(cluster, lambda findings: all(finding["id"] in accepted for finding in findings))
