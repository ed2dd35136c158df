"""The Go package's tests on a real cluster. `.ci/run` always runs them."""

import tempfile
from pathlib import Path

import pytest

from harness.checks import host_leftovers, log_check
from harness.processes.eventually import eventually
from harness.session import go_tools

pytestmark = pytest.mark.needs("go")


def test_the_go_package_passes_its_tests():
    with tempfile.TemporaryDirectory(prefix="kubette-go-") as directory, log_check.no_faults_in(Path(directory)):
        environment = go_tools.environment(KUBETTE_HOME=directory)
        go_tools.run(go_tools.PACKAGE, "go", "test", "-count=1", "-vet=off", "./...", env=environment)
        eventually(lambda: host_leftovers.of(Path(directory)), lambda left: left == [])
