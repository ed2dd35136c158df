"""Runs a module's tests on Python's own OpenSSL, and again as on a Python that hides it."""

import pytest

ENGINES = ["reachable", "unreachable"]


def use_engine(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    if name == "unreachable":
        monkeypatch.setattr("kubette.kernel.openssl_library._library", lambda: None)


@pytest.fixture(autouse=True, params=ENGINES)
def openssl_library(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    use_engine(request.param, monkeypatch)
