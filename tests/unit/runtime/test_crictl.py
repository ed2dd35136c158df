"""crictl's command line, filters, settings and logs, against a runtime whose containers are plain processes."""

import asyncio
import json
import re
import tempfile
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.nodes import fake_cri
from kubette.runtime.crictl import commands, program


@dataclass
class Crictl:
    directory: Path
    captured: pytest.CaptureFixture[str]
    errors: str = ""

    async def __call__(self, line: str, code: int = 0) -> str:
        assert await asyncio.to_thread(program.main, line.split()) == code, self.captured.readouterr().err
        printed, self.errors = self.captured.readouterr()
        return printed.strip()

    async def run(self, name: str, script: str) -> str:
        pod = {"metadata": {"name": name, "namespace": "demo"}, "labels": {"run": name}}
        container = {"metadata": {"name": name}, "image": {"image": "busybox"}, "command": ["sh", "-c", script]}
        (self.directory / "pod.json").write_text(json.dumps(pod | {"log_directory": str(self.directory)}))
        (self.directory / "container.json").write_text(json.dumps(container | {"log_path": f"{name}.log"}))
        return await self(f"run {self.directory}/container.json {self.directory}/pod.json")


@pytest.fixture
async def typed(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> AsyncIterator[Crictl]:
    with tempfile.TemporaryDirectory() as directory:  # The path of a socket has to be short.
        server, runtime = await fake_cri.start(f"{directory}/cri.sock")
        monkeypatch.setenv("CRI_CONFIG_FILE", f"{directory}/crictl.yaml")
        monkeypatch.delenv("CONTAINER_RUNTIME_ENDPOINT", raising=False)
        made = Crictl(Path(directory), capsys)
        await made(f"config --set runtime-endpoint=unix://{directory}/cri.sock,timeout=60")
        yield made
        await runtime.close()
        await server.stop(0)


async def test_a_pod_is_run_found_inspected_and_removed(typed: Crictl) -> None:
    web = await typed.run("web", "exec sleep 1000")
    other = await typed.run("web-2", "exec sleep 1000")
    assert (await typed("ps -q --name web")).split() == [other, web]
    assert await typed("ps -aq -name=^web$ --namespace unkn.") == web
    pods = json.loads(await typed("pods --label run=web -o json"))["items"]
    assert [pod["metadata"]["name"] for pod in pods] == ["web"]
    assert await typed(f"inspect -o go-template --template {{{{.status.metadata.name}}}} {web}") == "web"
    assert len(json.loads(await typed("inspect"))) == 2
    assert await typed("exec -s --name ^web$ -q echo -n hello") == "hello"
    await typed(f"stop {other}")
    assert await typed("ps -lq") == other  # The latest container is shown whatever its state.
    await typed(f"rmp {pods[0]['id']}", 1)
    await typed("rmp -fa")
    assert await typed("pods -q") == ""


async def test_a_log_is_followed_until_the_container_ends(typed: Crictl) -> None:
    container = await typed.run("talker", "echo one; echo two")
    await typed(f"logs -f {container}")
    assert await typed(f"logs --tail 1 {container}") == "two"
    assert await typed(f"logs --tail=0 {container}") == ""
    assert await typed(f"logs --limit-bytes 2 --since 1h {container}") == "on"
    await typed(f"logs -p {container}", 1)
    assert "previous terminated container talker not found" in typed.errors


async def test_mistakes_are_named(typed: Crictl) -> None:
    for line, code, text in (
        ("ps -z", 1, "flag provided but not defined: -z"),
        ("ps --name (", 1, "invalid regular expression"),
        ("pods --state gone", 1, "--state should be ready or notready"),
        ("runp /nowhere.json", 1, "config at /nowhere.json not found"),
        ("config --set timeout=0x10", 1, "parse timeout value '0x10': strconv.Atoi: parsing"),
        ("config --set colour=red", 1, "no configuration option named colour"),
        ("nosuch", 3, "No help topic for 'nosuch'"),
    ):
        await typed(line, code)
        assert text in typed.errors
    for command in commands.COMMANDS:
        assert "OPTIONS:" in await typed(f"{command} -h")


async def test_a_wrong_number_of_arguments_only_shows_the_help(typed: Crictl) -> None:
    web = await typed.run("web", "exec sleep 1000")
    for line in ("rm", "rmp", "rmi", "stopp", "runp", "ps extra", f"exec {web}", "exec --name gone true"):
        assert (await typed(line)).startswith("NAME:"), line
    assert await typed("stop gone") == "gone"
    assert await typed("ps -q") == web


async def test_a_log_line_without_a_terminal_has_logrus_other_form(typed: Crictl) -> None:
    await typed("logs -s x a", 1)
    assert re.fullmatch(r'time="\S+" level=fatal msg="invalid stream \\"x\\", must be .*"\n', typed.errors)
