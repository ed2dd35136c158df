"""What kubectl needs in the container: ports that the user's computer can reach, and an editor."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence

from kubette.cluster.access import launcher
from kubette.stdx.terminal import print_err

SERVING_COMMANDS = ("port-forward", "proxy")
# Every other flag that may come before the command takes a value.
_SWITCHES = ("--disable-compression", "--insecure-skip-tls-verify", "--match-server-version", "--warnings-as-errors")
_ANNOUNCEMENT = re.compile(rb"(?:Forwarding from|Starting to serve on) \S+:(\d+)\s")
_EDITING_WORDS = frozenset({"edit", "edit-last-applied", "--edit"})


def command_of(words: Sequence[str]) -> str:
    """Return kubectl's command, such as `get` for `-n proxy get pods`."""
    rest = iter(words)
    for word in rest:
        if not word.startswith("-"):
            return word
        if re.fullmatch(r"-\w|--[\w-]+", word) and word not in _SWITCHES:
            next(rest, None)
    return ""


def serve(words: Sequence[str], environment: Mapping[str, str]) -> int:
    """Run a command that listens. Scripts wait for the line that announces a port, so the port is published first."""
    from kubette.cli.container import ports

    with subprocess.Popen(["kubectl", *words], env=environment, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        try:
            for line in process.stdout:
                if announced := _ANNOUNCEMENT.match(line):
                    launcher.publish(int(announced[1]))
                os.write(sys.stdout.fileno(), line)
            process.wait()
        except OSError:  # The terminal or the pipe is closed, which would have ended kubectl too.
            pass
        finally:
            process.kill()
            process.wait()
            ports.withdraw_closed()
    return process.returncode


def choose_editor(words: Sequence[str], environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variable that names the container's copy of the user's editor, or else vim."""
    wish = environment.get("KUBE_EDITOR") or environment.get("EDITOR")
    if not wish or _EDITING_WORDS.isdisjoint(words):
        return {}
    program, space, arguments = wish.partition(" ")
    for candidate in (program, os.path.basename(program)):
        if shutil.which(candidate):
            return {"KUBE_EDITOR": candidate + space + arguments}
    # kubectl gives a line with quotes to a shell. Its program may be a script of the user's, with a space in its path.
    quoted = re.match(r"""(["'])(.+?)\1""", wish)
    if quoted and shutil.which(quoted[2]):
        return {}
    print_err(f"warning: the container does not have your editor ({wish}), so kubectl uses vim")
    return {"KUBE_EDITOR": "vim"}
