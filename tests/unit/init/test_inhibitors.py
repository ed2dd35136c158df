"""Who has work to finish before a shutdown hears of it, and delays it no longer than it said."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.init.manager import Inhibitor, Manager
from kubette.init.unit_files.loader import Loader
from kubette.stdx.clock import SYSTEM_CLOCK


@pytest.fixture
def manager(tmp_path: Path) -> Manager:
    journal: Any = SimpleNamespace(manager=lambda *_: None)
    return Manager(SYSTEM_CLOCK, journal, Loader([tmp_path]), None, {})


async def test_a_shutdown_waits_until_the_last_one_is_ready(manager: Manager) -> None:
    told: list[str] = []
    first, second = (Inhibitor(name, 60, lambda name=name: told.append(name)) for name in ("a", "b"))
    manager.inhibitors += [first, second]
    manager.begin_shutdown("reboot")
    manager.begin_shutdown("poweroff")
    assert (told, manager.going_down, manager.system_state()) == (["a", "b"], "", "stopping")
    manager.release(first)
    assert not manager.going_down
    manager.release(second)
    assert manager.going_down == "reboot"


async def test_nobody_delays_it_longer_than_said(manager: Manager) -> None:
    manager.inhibitors.append(Inhibitor("a", 0.01, lambda: None))
    manager.begin_shutdown("poweroff")
    await asyncio.wait_for(manager.asked_down.wait(), 10)
    assert manager.going_down == "poweroff"


async def test_force_waits_for_nobody(manager: Manager) -> None:
    manager.inhibitors.append(Inhibitor("a", 60, lambda: None))
    manager.begin_shutdown("poweroff", force=True)
    assert manager.going_down == "poweroff"
