"""Runs a module's tests on Python's own OpenSSL, and again as on a Python that hides it."""

import pytest


@pytest.fixture(autouse=True, params=["reachable", "unreachable"])
def openssl_library(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "unreachable":
        monkeypatch.setattr("kubette.kernel.openssl_library._library", lambda: None)
