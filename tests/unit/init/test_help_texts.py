"""The help of systemctl and journalctl names just what they accept."""

import re

import pytest

from kubette.init.commands import journalctl, systemctl


def test_systemctl_describes_each_of_its_commands(capsys: pytest.CaptureFixture[str]) -> None:
    assert systemctl.main(["--help"]) == 0
    described = re.findall(r"^  (\S+)  +\S", capsys.readouterr().out, re.MULTILINE)
    assert sorted(described) == sorted(systemctl.COMMANDS)


def test_journalctl_names_each_of_its_options(capsys: pytest.CaptureFixture[str]) -> None:
    assert journalctl.main(["--help"]) == 0
    named = re.findall(r" (--?[A-Za-z][a-z-]*)", capsys.readouterr().out)
    assert set(named) == set(journalctl._OPTIONS)
