"""Users with limited rights send the same generated requests to our API server and to upstream's.

The user, the rules, the verb and the state of the object all vary. To keep the test meaningful, at least a quarter of
the requests must be allowed, and a quarter forbidden. The comparison ignores times, UIDs, resource versions, managed
fields and the diffs in messages. Authorizers and admission plugins read from caches, so a difference counts only if it
remains when the request is repeated after a pause.
"""

import itertools
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.kube_api import apiserver
from harness.kube_api.verdicts import server
from harness.kube_api.verdicts.generator import Generator
from harness.session import rotation

pytestmark = [pytest.mark.long, pytest.mark.needs("kube-apiserver", "etcd")]

PARTS = 4
REQUESTS = 1250  # in each part
DIFFERENCES_MAX = 20
ETCD = ["etcd", "--unsafe-no-fsync"]


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("part", range(PARTS))
def test_every_request_gets_the_status_the_message_and_the_stored_object_of_upstream(
    tmp_path_factory: pytest.TempPathFactory, part: int
) -> None:
    statuses: Counter[int] = Counter()
    differences = []
    repeated = 0
    cases = enumerate(Generator(rotation.seed()))
    with (
        server.running(tmp_path_factory.mktemp("real"), apiserver.real(), ETCD) as real,
        server.running(tmp_path_factory.mktemp("ours"), apiserver.ours_of_its_release(), ETCD) as ours,
        ThreadPoolExecutor(1) as thread,
    ):
        for number, case in itertools.islice(cases, part * REQUESTS, (part + 1) * REQUESTS):
            for pause_s in server.PAUSES_S:
                upstream = thread.submit(real.play, case, pause_s)
                found = ours.play(case, pause_s)
                expected = upstream.result()
                if found == expected:
                    break
            else:
                differences.append(number)
                print(f"request {number}: {case}\n  upstream: {expected}\n  ours:     {found}")
            repeated += bool(pause_s)
            statuses[expected.status] += 1
            if len(differences) == DIFFERENCES_MAX:
                break
    print(f"seed {rotation.seed()}: statuses {dict(sorted(statuses.items()))}, {repeated} repeated")
    assert differences == []
    assert statuses[200] + statuses[201] >= REQUESTS / 4
    assert statuses[403] >= REQUESTS / 4
