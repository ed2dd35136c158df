"""One server for the tests of a file; after each test it must be as well as before."""

from collections.abc import Iterator

import pytest

from harness.kube_api import guarded
from harness.kube_api.guarded import Guarded


@pytest.fixture(scope="module", params=guarded.SERVERS)
def guarded_server(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Guarded]:
    with guarded.running(tmp_path_factory.mktemp("guarded"), request.param) as server:
        yield server


@pytest.fixture
def api(guarded_server: Guarded) -> Iterator[Guarded]:
    yield guarded_server
    guarded_server.assert_unharmed()
