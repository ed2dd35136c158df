"""The round trip to a peer is what upstream's alert expects."""

from types import SimpleNamespace

from kubette.etcd.peers import prober
from kubette.etcd.peers.peer import Peer


async def test_a_round_trip_is_smoothed_and_leaves_out_the_handshakes():
    passed = []
    round_trips = iter([1, 9])

    async def ask(*_, connected):
        passed.append(100)
        connected()
        passed.append(next(round_trips))
        return 200, {}, b""

    clock = SimpleNamespace(monotonic=lambda: sum(passed), wall=lambda: 0)
    peer = Peer(2, ("http://127.0.0.1:1",))
    assert [await prober.probe(peer, SimpleNamespace(ask=ask), clock) for _ in range(2)] == [1, 2]
