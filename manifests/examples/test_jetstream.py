"""This test fails: JetStream acknowledges a message long before it syncs it. docs/power-cuts.md explains that."""

import asyncio
import contextlib

import nats


async def call(cluster, request):
    """Send a request to JetStream, and retry until its servers have a leader."""
    port = cluster.get("service", "nats-clients")["spec"]["ports"][0]["nodePort"]
    async with asyncio.timeout(180):
        while True:
            with contextlib.suppress(OSError, nats.errors.Error):
                async with await nats.connect(f"nats://127.0.0.1:{port}", allow_reconnect=False) as client:
                    return await request(client.jetstream())
            await asyncio.sleep(1)


def test_acknowledged_messages_survive_a_power_failure(kubette_cluster):
    cluster = kubette_cluster(workers=3)
    cluster.apply("jetstream.yaml")
    asyncio.run(call(cluster, lambda stream: stream.add_stream(name="orders", num_replicas=3)))

    cluster.chaos.disk("w1,w2,w3", "lose-unsynced", path="/var/local-path-provisioner")
    for _ in range(100):
        acknowledged = asyncio.run(call(cluster, lambda stream: stream.publish("orders", b"one pizza"))).seq
    with cluster.chaos.kill("w1,w2,w3") as power_cut:
        print(power_cut.proof)

    stored = asyncio.run(call(cluster, lambda stream: stream.stream_info("orders"))).state.messages
    assert stored >= acknowledged, f"JetStream has {stored} of {acknowledged} acknowledged messages"
