"""Reads the files that scripts/lock writes."""

from pathlib import Path


def releases(lock: Path, python: str) -> dict[str, str]:
    """Return the release of each package that a lock gives to a version of Python, such as "3.13", on Linux."""
    # A script imports this module before it has changed into the virtual environment.
    from packaging.requirements import Requirement

    environment = {"python_version": python, "python_full_version": f"{python}.0", "sys_platform": "linux"}
    found = {}
    for line in lock.read_text().splitlines():
        if not line[:1].isalnum():
            continue
        requirement = Requirement(line.removesuffix("\\"))
        if requirement.marker is None or requirement.marker.evaluate(environment):
            (pin,) = requirement.specifier
            found[requirement.name] = pin.version
    return found
