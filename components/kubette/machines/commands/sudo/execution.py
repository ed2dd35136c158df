"""Works out the account, the arguments and the environment of sudo's command, and executes it."""

import contextlib
import errno
import fnmatch
import grp
import os
import pwd
import re
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NoReturn

from kubette.machines import accounts
from kubette.machines.commands.sudo.options import Options, SudoError
from kubette.machines.commands.sudo.sudoers import Policy
from kubette.machines.errors import ClusterError
from kubette.stdx import forking

Account = pwd.struct_passwd

_KEPT = ("DISPLAY", "HOSTNAME", "LS_COLORS", "PATH", "PS1", "PS2", "XAUTHORITY")
# A path or a format in these could make a library read the caller's files.
_KEPT_IF_PLAIN = ("COLORTERM", "LANG", "LANGUAGE", "LC_*", "TERM", "TZ")


@dataclass(frozen=True, slots=True)
class Command:
    """What sudo is about to execute, and as whom. `argv` begins with the program's absolute path."""

    target: Account
    gid: int
    argv: list[str]
    environment: dict[str, str]
    is_login: bool
    typed: str  # The program as the caller named it, unless a shell runs it.


def account(name: str) -> Account:
    """Find an account by its name or by `#UID`. Raises SudoError."""
    try:
        return pwd.getpwuid(int(name[1:])) if name.startswith("#") else pwd.getpwnam(name)
    except (KeyError, ValueError):
        raise SudoError(f"sudo: unknown user {name}") from None


def words_for(user: Account) -> set[str]:
    """Return all the ways in which sudoers can name an account."""
    words = {user.pw_name, f"#{user.pw_uid}"}
    for group in grp.getgrall():
        if group.gr_gid == user.pw_gid or user.pw_name in group.gr_mem:
            words |= {f"%{group.gr_name}", f"%#{group.gr_gid}"}
    return words


def listing(policy: Policy, user: Account) -> str:
    """Return what `sudo -l` prints."""
    host = os.uname().nodename
    lines = [f"    {rule}" for rule in policy.rules_of(words_for(user), host)]
    if not lines:
        return f"User {user.pw_name} is not allowed to run sudo on {host}."
    return "\n".join([f"User {user.pw_name} may run the following commands on {host}:", *lines])


def prepare(options: Options, policy: Policy, caller: Account, inherited: Mapping[str, str]) -> Command:
    """Work out the command that these options ask for. Raises SudoError."""
    target = account(options.flags.get("u", caller.pw_name if options.has("g") else "root"))
    gid = _group_id(options.flags["g"]) if options.has("g") else target.pw_gid
    argv = list(options.command)
    if options.has("is"):
        shell = target.pw_shell if options.has("i") else inherited.get("SHELL", caller.pw_shell)
        argv = [shutil.which(shell) or "/bin/sh", *(["-c", _shell_line(argv)] if argv else [])]
    environment = _environment(options, policy, caller, target, inherited)
    program = shutil.which(argv[0], path=environment.get("PATH"))
    if program is None:
        raise SudoError(f"sudo: {argv[0]}: command not found")
    argv[0] = os.path.abspath(program)
    environment["SUDO_COMMAND"] = " ".join(argv)[:4096]
    typed = "" if options.has("is") else options.command[0]
    return Command(target, gid, argv, environment | options.assignments, options.has("i"), typed)


def _group_id(name: str) -> int:
    try:
        return (grp.getgrgid(int(name[1:])) if name.startswith("#") else grp.getgrnam(name)).gr_gid
    except (KeyError, ValueError, OverflowError):
        raise SudoError(f"sudo: unknown group {name}") from None


def _shell_line(words: list[str]) -> str:
    """Escape all but `$`, as sudo does. Unlike sudo, take a single word as a whole command line."""
    return words[0] if len(words) == 1 else " ".join(re.sub(r"[^\w$-]", r"\\\g<0>", word) for word in words)


def _environment(
    options: Options, policy: Policy, caller: Account, target: Account, inherited: Mapping[str, str]
) -> dict[str, str]:
    # Scripts for kubette's machines rely on root's own sudo keeping their variables.
    stays_root = caller.pw_uid == target.pw_uid == 0
    kept = ["*"] if options.has("E") or stays_root else [*_KEPT, *policy.kept_variables, *options.preserved]
    environment = {"HOME": target.pw_dir, "SHELL": target.pw_shell, "MAIL": f"/var/mail/{target.pw_name}"}
    for name, value in inherited.items():
        patterns = kept if re.search("[/%]", value) else [*kept, *_KEPT_IF_PLAIN]
        if any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns):
            environment[name] = value
    if options.has("Hi"):
        environment["HOME"] = target.pw_dir
    if policy.secure_path and not stays_root:
        environment["PATH"] = policy.secure_path
    return environment | {
        "USER": target.pw_name,
        "LOGNAME": target.pw_name,
        "SUDO_USER": caller.pw_name,
        "SUDO_UID": str(caller.pw_uid),
        "SUDO_GID": str(caller.pw_gid),
    }


def execute(command: Command) -> NoReturn:
    """Replace this process with the command. The caller is root. Raises SudoError."""
    try:
        accounts.become(command.target, command.gid)
    except ClusterError as error:
        raise SudoError(f"sudo: {error}") from None
    program, *arguments = command.argv
    name = os.path.basename(program)
    if command.is_login:
        name = f"-{name}"
        with contextlib.suppress(OSError):  # A system account may have no home.
            os.chdir(command.target.pw_dir)
    forking.reset_signals()
    try:
        os.execve(program, [program if "/" in command.typed else name, *arguments], command.environment)
    except OSError as error:
        if error.errno == errno.ENOEXEC:
            os.execve("/bin/sh", ["sh", *command.argv], command.environment)
        raise SudoError(f"sudo: unable to execute {program}: {error.strerror}") from None
