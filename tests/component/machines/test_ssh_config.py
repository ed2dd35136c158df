"""Where the real ssh connects with the output of `kubette ssh-config`. A listener stands for a real server."""

import contextlib
import select
import shutil
import socket
import subprocess
from pathlib import Path

import pytest

from harness.processes import users
from kubette.cli import __main__ as cli
from kubette.machines import layout, spec

pytestmark = pytest.mark.needs("ssh")

OPTIONS = ("-oBatchMode=yes", "-oIdentityFile=none", "-oIdentityAgent=none", "-oUserKnownHostsFile=/dev/null")
BLOCKED = "reaches only the machines of a kubette cluster"


@pytest.fixture
def config(tmp_path, monkeypatch, capsys) -> Path:
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path / "home"))
    layout.of("b").root.mkdir(parents=True)
    layout.of("b").save(spec.plan("b", 1, 1, "v1.37.1"))
    assert cli.main(["ssh-config", "--name=b"]) == 0
    path = tmp_path / "my rehearsal" / "ssh_config"
    path.parent.mkdir()
    path.write_text(capsys.readouterr().out)
    return path


def attempt(*words, stdin=subprocess.DEVNULL) -> tuple[bool, str]:
    """Return whether a command has connected to the server, whose port is `{port}`, and what it has printed."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        command = [str(word).format(port=server.getsockname()[1]) for word in words]
        with subprocess.Popen(command, stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as client:
            while not (is_reached := bool(select.select([server], [], [], 0.05)[0])) and client.poll() is None:
                continue
            if is_reached:
                server.accept()[0].close()
            return is_reached, client.communicate(timeout=30)[0].decode()


@pytest.mark.parametrize(
    "words",
    [
        "ssh -p{port} 127.0.0.1 true",
        "ssh -p{port} root@localhost tail -F log",
        "ssh -J 127.0.0.1:{port} node01 true",
        "scp -P{port} /dev/null 127.0.0.1:",
        "sftp -P{port} 127.0.0.1",
    ],
)
def test_the_file_blocks_every_other_host(config, words):
    program, *rest = words.split()
    assert attempt(program, "-F/dev/null", *OPTIONS, *rest)[0]
    is_reached, said = attempt(program, "-F", config, *OPTIONS, *rest)
    assert not is_reached
    assert BLOCKED in said or "-J" in words


def test_neither_an_inventorys_proxy_nor_a_file_on_the_standard_input_opens_the_way(config, tmp_path):
    assert not attempt("ssh", "-F", config, *OPTIONS, "-oProxyCommand=none", "-p{port}", "127.0.0.1")[0]
    (tmp_path / "httpd.conf").write_text("Include ports.conf\n")
    with (tmp_path / "httpd.conf").open() as sent:
        assert not attempt("ssh", "-F", config, *OPTIONS, "-p{port}", "127.0.0.1", stdin=sent)[0]


@pytest.mark.parametrize("layout_of_file", ["{include}\n{own}", "{own}\nMatch all\n\t{include}\n"])
def test_a_user_who_includes_the_file_keeps_their_hosts_and_gets_the_machines(config, tmp_path, layout_of_file):
    own = tmp_path / "config"
    own.write_text(layout_of_file.format(include=f'Include "{config}"', own="Host mine\n  HostName 127.0.0.1\n"))
    for host in ("mine", "127.0.0.1"):
        assert attempt("ssh", "-F", own, *OPTIONS, "-p{port}", host)[0]
    for file in (own, config):
        assert 'cluster "b" is not running' in attempt("ssh", "-F", file, *OPTIONS, "node01", "true")[1]


@pytest.mark.root
@pytest.mark.needs("useradd")
def test_a_user_who_pastes_the_text_into_their_own_file_keeps_their_hosts(config):
    name = "kubette-ssh-test"
    with users.temporary(name), contextlib.ExitStack() as stack:
        directory = Path(f"~{name}/.ssh").expanduser()
        directory.mkdir(parents=True)
        stack.callback(shutil.rmtree, directory)
        (directory / "config").write_text(f"{config.read_text()}HostName 127.0.0.1\n")
        as_user = ("runuser", "-u", name, "--", "env", "-C", "/", "SHELL=/bin/sh")
        assert attempt(*as_user, "ssh", *OPTIONS, "-p{port}", "mine")[0]
