"""An image's commands do not depend on what the host has installed."""

import pkgutil

from kubette.runtime.image import image_catalogue, image_commands
from kubette.runtime.launch import launch_spec

BARE = image_commands.Host(own_python="/venv/bin/python")
FULL = image_commands.Host(lambda name: f"/usr/bin/{name}")


def files(host: image_commands.Host, name: str) -> dict:
    image = image_catalogue.entries(host)[f"docker.io/library/{name}"]
    return launch_spec.catalogue_content(image, "/venv/bin/python", [], {}, None).root["files"]


def test_busybox_uses_the_hosts_programs_only_where_they_behave_alike() -> None:
    assert {"/usr/local/bin/nc", "/usr/local/bin/ping", "/usr/local/bin/ps"} <= files(BARE, "busybox").keys()
    assert "/usr/local/bin/nc" in files(FULL, "busybox")
    assert "/usr/local/bin/ping" not in files(FULL, "busybox")
    assert files(FULL, "alpine")["/usr/bin/sh"] == {"link": "/usr/bin/bash"}
    assert "/usr/bin/sh" not in files(BARE, "alpine") | files(FULL, "debian")


def test_python_is_the_hosts_or_else_our_own() -> None:
    assert files(FULL, "python")["/usr/local/bin/python"] == {"link": "/usr/bin/python3"}
    assert files(BARE, "python")["/usr/local/bin/python3"] == {"link": "/venv/bin/python"}
    assert "/usr/local/bin/python3" not in files(image_commands.Host(lambda name: f"/usr/local/bin/{name}"), "python")


def test_every_command_names_a_function_that_exists() -> None:
    for _, target in image_catalogue.entries(BARE)["registry.k8s.io/e2e-test-images/agnhost"].programs:
        assert callable(pkgutil.resolve_name(target))
