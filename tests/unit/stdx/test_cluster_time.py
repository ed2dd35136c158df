"""The cluster's clock inside one process: its files, its bell,
the waits that follow it and those that do not, and TLS.
"""

import asyncio
import contextlib
import datetime
import os
import ssl
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kubette.client.controller import Controller, Result
from kubette.cluster.clock.api import Clock
from kubette.component_base import version
from kubette.component_base.crypto import tls, tls_words
from kubette.kubeadm.certificates import pki
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.stdx import clock, clock_setting, cluster_time
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.clock_setting import Setting
from kubette.stdx.tasks import Scope

HOUR_S, YEAR_S = 3600.0, 365 * 86400.0
PATIENCE_S = 60.0


@pytest.fixture
def dial(tmp_path: Path) -> Iterator[Clock]:
    """The clock of a cluster that does not run; this process is on its node01."""
    cluster_dir = layout.Layout(tmp_path)
    cluster_dir.save(spec.plan("test", 1, 1, version.DEFAULT_VERSION))
    SYSTEM_CLOCK.folder = str(clocks.prepare(cluster_dir, "node01"))
    SYSTEM_CLOCK.forget_setting()
    yield Clock(cluster_dir)
    SYSTEM_CLOCK.folder = clock.FOLDER
    SYSTEM_CLOCK.forget_setting()


@contextlib.asynccontextmanager
async def following() -> AsyncIterator[Scope]:
    with cluster_time.followed(asyncio.get_running_loop()):
        async with asyncio.timeout(PATIENCE_S), Scope() as scope:
            yield scope


async def step(dial: Clock, seconds: float) -> None:
    """Until this process has heard of it."""
    heard = asyncio.Event()
    cluster_time.Alarm(seconds, heard.set)
    await asyncio.sleep(0)  # what was started before has begun to wait
    dial.step(seconds)
    await heard.wait()


async def test_a_step_ends_the_waits_that_it_covers_and_no_others(dial: Clock) -> None:
    async def time_out() -> str:
        try:
            async with cluster_time.timeout(HOUR_S):
                await asyncio.Event().wait()
        except TimeoutError:
            return "timed out"
        return "went on"

    async with following() as scope:
        hour, two_hours, limit = (
            scope.start(cluster_time.sleep(HOUR_S)),
            scope.start(cluster_time.sleep(2 * HOUR_S)),
            scope.start(time_out()),
        )
        real = scope.start(asyncio.sleep(HOUR_S))
        await step(dial, HOUR_S)
        await hour
        assert await limit == "timed out"
        assert not two_hours.done()
        await step(dial, HOUR_S)
        await two_hours
        assert not real.done()


async def test_a_speed_hurries_a_wait_that_has_begun(dial: Clock) -> None:
    async with following() as scope:
        sleeping = scope.start(cluster_time.sleep(200))
        await asyncio.sleep(0)
        dial.set_speed(1000)
        await sleeping
        assert cluster_time.lead_s() > 200 - PATIENCE_S


async def test_what_is_written_into_the_bell_rings_once(dial: Clock) -> None:
    async with following():
        bell = os.open(f"{SYSTEM_CLOCK.folder}/{clock.BELL}", os.O_RDWR | os.O_NONBLOCK)
        os.write(bell, b"noise")
        # In the first turn of the loop, the bell's reader runs only after this task.
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        with pytest.raises(BlockingIOError):
            os.read(bell, 1)
        os.close(bell)
        await step(dial, HOUR_S)


@pytest.mark.parametrize("is_in_work", [False, True])
async def test_a_controller_is_called_again_when_its_time_was_skipped(dial: Clock, is_in_work: bool) -> None:
    calls, stepped = asyncio.Queue[float](), asyncio.Event()

    async def reconcile(key: str) -> Result:
        calls.put_nowait(SYSTEM_CLOCK.wall())
        if is_in_work:
            await stepped.wait()
        return Result(HOUR_S)

    async with following() as scope:
        controller = Controller("test", reconcile, on_cluster_time=True)
        scope.start(controller.run())
        controller.enqueue_key("a")
        first = await calls.get()
        await step(dial, HOUR_S)
        stepped.set()
        assert await calls.get() - first >= HOUR_S


def test_a_skew_moves_the_time_of_day_and_no_duration(dial: Clock) -> None:
    dial.step(HOUR_S)
    dial.skew("node01", -3 * HOUR_S)
    SYSTEM_CLOCK.forget_setting()
    assert SYSTEM_CLOCK.wall() - SYSTEM_CLOCK.host_wall() == pytest.approx(-2 * HOUR_S, abs=PATIENCE_S)
    assert cluster_time.lead_s() == HOUR_S


@given(
    st.floats(0, 1e9),
    st.floats(1, 1000),
    st.floats(-1e9, 1e9),
    st.floats(-1, 1000),
    st.lists(st.floats(0, 1e6), min_size=2, max_size=2),
)
def test_a_setting_told_from_a_later_moment_is_the_same_clock(
    lead_s: float, speed: float, skew_s: float, drift: float, waits: list[float]
) -> None:
    setting = Setting(1.8e9, lead_s, speed, skew_s, drift)
    soon, later = (setting.since + wait for wait in sorted(waits))
    assert clock_setting.parse(setting.at(soon).text()).wall_at(later) == pytest.approx(
        setting.wall_at(later), abs=0.01
    )
    assert setting.lead_at(soon) <= setting.lead_at(later)


def handshake(server: ssl.SSLContext, client: ssl.SSLContext) -> str:
    """Why it failed, if it did."""
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = [client.wrap_bio(back, there, server_hostname="localhost"), server.wrap_bio(there, back, server_side=True)]
    while sides:
        side = sides.pop(0)
        try:
            side.do_handshake()
        except ssl.SSLWantReadError:
            sides.append(side)
        except ssl.SSLError as error:
            return tls_words.handshake_failure(error)
    return ""


def test_both_sides_of_tls_judge_dates_by_the_machines_clock(dial: Clock, tmp_path: Path) -> None:
    now = clock.utc_now()
    authority = pki.new_authority("ca", pki.new_keys(1, "ECDSA-P256")[0], now)
    (ca := tmp_path / "ca").write_bytes(pki.pem(authority.certificate))

    def pair(years: int) -> tuple[str, str]:
        (key,) = pki.new_keys(1, "ECDSA-P256")
        leaf = pki.Leaf("leaf", "ca", "leaf", client=True, server=True, sans=("localhost",))
        path = tmp_path / str(years)
        path.write_bytes(
            pki.pem(pki.sign(leaf, key, authority, now, datetime.timedelta(days=365 * years))) + pki.key_pem(key)
        )
        return str(path), str(path)

    def failure(server_years: int, client_years: int) -> str:
        SYSTEM_CLOCK.forget_setting()
        return handshake(
            tls.server_context(*pair(server_years), str(ca), True), tls.client_context(str(ca), *pair(client_years))
        )

    dial.step(YEAR_S - HOUR_S)
    assert failure(1, 1) == ""
    dial.step(2 * HOUR_S)
    for refusal in (failure(1, 2), failure(2, 1)):
        assert refusal.startswith(
            "tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time "
        )
        assert refusal.endswith(f" is after {now + pki.LEAF_VALIDITY:%Y-%m-%dT%H:%M:%SZ}")
    assert failure(2, 2) == ""
    dial.skew("node01", -2 * YEAR_S)
    assert " is before " in failure(2, 2)
