"""StateDirectory= and its like: whose they are, and how long they last."""

import os
from pathlib import Path

import pytest

from kubette.component_base.node import unit_file
from kubette.init.execution import service_directories
from kubette.init.unit_files import service_spec
from kubette.init.unit_files.service_spec import ServiceSpec


def service(text: str) -> ServiceSpec:
    return service_spec.service_spec(unit_file.parse(f"[Service]\nExecStart=/a\n{text}\n"), {})


@pytest.mark.root
def test_a_services_directories_are_its_users_with_all_that_is_in_them(tmp_path: Path) -> None:
    (tmp_path / "state" / "web" / "old").mkdir(parents=True)
    (tmp_path / "state" / "web" / "old" / "file").touch()
    spec = service("User=nobody\nStateDirectory=web/data web\nStateDirectoryMode=0750\nConfigurationDirectory=web")
    service_directories.prepare(
        spec, {"StateDirectory": str(tmp_path / "state"), "ConfigurationDirectory": str(tmp_path / "etc")}
    )
    nobody = os.stat("/proc/self").st_uid if os.getuid() else 65534
    for path in ("state/web", "state/web/data", "state/web/old", "state/web/old/file"):
        assert (tmp_path / path).stat().st_uid == nobody
    assert (tmp_path / "state/web").stat().st_mode & 0o777 == 0o750
    assert (tmp_path / "etc/web").stat().st_uid == 0


def test_how_long_a_runtime_directory_is_kept() -> None:
    assert [
        service(f"RuntimeDirectoryPreserve={each}").preserve_runtime_directory
        for each in ("", "no", "yes", "1", "restart")
    ] == [
        "no",
        "no",
        "yes",
        "yes",
        "restart",
    ]
