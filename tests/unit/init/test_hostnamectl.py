"""`hostnamectl` on files of its own; the kernel's name stays as it is."""

import json
import socket
from pathlib import Path

import pytest

from kubette.component_base.node import hostname
from kubette.init.commands import hostnamectl


@pytest.fixture
def names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    given: list[str] = []
    monkeypatch.setattr(hostnamectl, "_STATIC", tmp_path / "hostname")
    monkeypatch.setattr(hostnamectl, "_INFO", tmp_path / "machine-info")
    monkeypatch.setattr(socket, "sethostname", given.append)
    return given


def test_a_name_is_set_and_shown(names: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert hostnamectl.main(["set-hostname", "web-1"]) == 0
    assert hostnamectl.main(["--static"]) == 0
    assert hostnamectl.main(["chassis"]) == 0
    assert (names, capsys.readouterr().out) == (["web-1"], "web-1\ncontainer\n")
    assert hostnamectl.main([]) == 0
    assert capsys.readouterr().out.startswith("   Static hostname: web-1\nTransient hostname: ")


def test_a_free_text_becomes_the_pretty_name(names: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert hostnamectl.main(["hostname", "Ada's laptop"]) == 0
    assert hostnamectl.main(["--pretty"]) == 0
    assert hostnamectl.main(["location", "Left Rack"]) == 0
    assert hostnamectl.main(["location"]) == 0
    assert (names, capsys.readouterr().out) == (["Adaslaptop"], "Ada's laptop\nLeft Rack\n")


def test_what_is_no_name_is_refused(names: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert hostnamectl.main(["hostname", "--static", "a b"]) == 1
    assert hostnamectl.main(["chassis", "toaster"]) == 1
    assert hostnamectl.main(["name"]) == 1
    assert capsys.readouterr().err == (
        "Could not set static hostname: Invalid static hostname 'a b'\n"
        "Could not set chassis: Invalid chassis 'toaster'\nUnknown command verb name.\n"
    )
    assert names == []


def test_names_of_hosts() -> None:
    assert [hostname.is_valid(each) for each in ("a", "a.b-c", "A_b", "", "a..b", "-a", "a b", "a" * 65)] == [
        True
    ] * 3 + [False] * 5
    assert hostname.of_file("\ufeff# mine\n\nweb\n".removeprefix("\ufeff")) == "web"


def test_options_choose_the_name_to_set_and_the_form_of_the_status(names, capsys):
    for words in (["--transient", "now"], ["--pretty", "--no-ask-password", "Nice"]):
        assert hostnamectl.main(["hostname", *words]) == 0
    assert [hostnamectl.main(words) for words in (["hostname", "a", "b"], ["--json=poem"])] == [1, 1]
    assert names == ["now"]
    for option in ("--json=short", "--json=pretty"):
        assert hostnamectl.main([option]) == 0
        printed = capsys.readouterr().out
        assert json.loads(printed).items() >= {"StaticHostname": None, "PrettyHostname": "Nice"}.items()
        assert ("\t" in printed) == (option == "--json=pretty")
