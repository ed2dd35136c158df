"""The commands `apt`, `apt-get`, `apt-cache` and `apt-mark` of a machine that cannot use the real ones.

They have the messages of apt 2.6.
"""

import contextlib
import fnmatch
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubette.machines.packages import fetch, host_packages, listing, plan, repository
from kubette.machines.packages.catalog import Catalog
from kubette.machines.packages.database import FRONTEND_LOCK, Database, LockedError
from kubette.machines.packages.sources import SourcesError

FAILED = 100  # apt's exit status for errors. It exits with 1 when the user aborts at a prompt.

_HELD_WERE_CHANGED = "E: Held packages were changed and -y was used without --allow-change-held-packages."
_SHORT = {"y": "yes", "q": "quiet", "a": "all-versions", "h": "help", "s": "simulate", "f": "fix-broken"}
_LONG = {
    "yes": "yes",
    "assume-yes": "yes",
    "quiet": "quiet",
    "allow-change-held-packages": "allow-change-held-packages",
    "allow-downgrades": "allow-downgrades",
    "all-versions": "all-versions",
    "installed": "installed",
    "upgradable": "upgradable",
    "upgradeable": "upgradable",
    "no-install-recommends": "no-install-recommends",  # our packages recommend nothing
    "only-upgrade": "only-upgrade",
    "simulate": "simulate",
    "just-print": "simulate",
    "dry-run": "simulate",
    "recon": "simulate",
    "no-act": "simulate",
    "help": "help",
    "no-install-suggests": "no-install-recommends",
    "fix-broken": "fix-broken",
    "reinstall": "reinstall",
    "purge": "purge",
    "auto-remove": "auto-remove",  # No package here is installed as a dependency.
    "with-new-pkgs": "with-new-pkgs",
}
# These settings of `-o` tune downloads, recommendations and progress bars, which our packages do not have. We do not
# wait for the lock either.
_IDLE_SETTINGS = ("acquire::", "apt::install-", "dpkg::use-pty", "dpkg::progress", "apt::color", "dpkg::lock::")


class AptError(Exception):
    """A command has failed with these lines for standard error, and this exit status."""

    def __init__(self, *lines: str, status: int = FAILED) -> None:
        super().__init__("\n".join(lines))
        self.lines = lines
        self.status = status


@dataclass(slots=True)
class Invocation:
    """One command line, and the machine it is about."""

    program: str
    database: Database
    operation: str = ""
    names: list[str] = field(default_factory=list)
    options: dict[str, int] = field(default_factory=dict)  # how often each was given
    dpkg_options: list[str] = field(default_factory=list)

    def has(self, option: str) -> bool:
        return option in self.options

    def say(self, text: str) -> None:
        """Print a line of progress, unless `-qq` was given."""
        if self.options.get("quiet", 0) < 2:
            print(text, flush=True)


def main(program: str, argv: Sequence[str], root: Path = Path("/")) -> int:
    """Run one of the four programs."""
    try:
        call = parse(program, argv, Database(root))
        if call.has("help") or not call.operation:
            print(usage(program))
            return 0 if call.has("help") else 1
        operation = OPERATIONS[program].get(call.operation)
        if operation is None:
            raise AptError(
                f"E: Invalid operation {call.operation}", f"N: Here {program} knows: {', '.join(OPERATIONS[program])}."
            )
        if not call.database.exists():
            raise AptError("E: This is not a machine of a cluster: use the system's own apt.")
        if program == "apt" and not sys.stdout.isatty():
            print(
                "\nWARNING: apt does not have a stable CLI interface. Use with caution in scripts.\n",
                file=sys.stderr,
                flush=True,
            )
        operation(call)
    except AptError as error:
        return _fail(error.lines, error.status)
    except SourcesError as error:
        return _fail((f"E: {error}", "E: The list of sources could not be read."), FAILED)
    except LockedError as error:
        return _fail(
            (
                f"E: Could not get lock {FRONTEND_LOCK}. It is held by process {error.pid}",
                "N: Be aware that removing the lock file is not a solution and may break your system.",
                f"E: Unable to acquire the dpkg frontend lock ({FRONTEND_LOCK}), is another process using it?",
            ),
            FAILED,
        )
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return FAILED
    except OSError as error:
        return _fail(_describe(error), FAILED)
    except KeyboardInterrupt:
        return 130
    return 0


def _describe(error: OSError) -> list[str]:
    cause = f"{error.filename} - open ({error.errno}: {error.strerror})"
    if isinstance(error, PermissionError) and str(error.filename).endswith(FRONTEND_LOCK):
        return [
            f"E: Could not open lock file {cause}",
            f"E: Unable to acquire the dpkg frontend lock ({FRONTEND_LOCK}), are you root?",
        ]
    return [f"E: Could not open file {cause}"]


def _fail(lines: Sequence[str], status: int) -> int:
    sys.stdout.flush()
    for line in lines:
        print(line, file=sys.stderr)
    return status


def parse(program: str, argv: Sequence[str], database: Database) -> Invocation:
    """Parse a command line, in which options may stand anywhere. Raises AptError."""
    call = Invocation(program, database)
    only_names = False
    words = iter(argv)
    for word in words:
        if only_names or not word.startswith("-") or word == "-":
            if call.operation:
                call.names.append(word)
            else:
                call.operation = word
        elif word == "--":
            only_names = True
        elif word.startswith("-o") or word == "--option":
            _configure(call, next(words, "") if word in ("-o", "--option") else word[2:])
        else:
            for option in _options(word):
                call.options[option] = call.options.get(option, 0) + 1
    if call.options.get("quiet", 0) >= 2:
        call.options["yes"] = 1  # -qq implies -y
    return call


def _configure(call: Invocation, setting: str) -> None:
    name, _, value = setting.partition("=")
    if name.lower() == "dpkg::options::":
        call.dpkg_options.append(value)
    elif not name.lower().startswith(_IDLE_SETTINGS):
        raise AptError(f"E: Option {setting}: this machine's apt does not have that setting.")


def _options(word: str) -> list[str]:
    unknown = "is not understood in combination with the other options"
    if word.startswith("--"):
        if word[2:] not in _LONG:
            raise AptError(f"E: Command line option {word} {unknown}")
        return [_LONG[word[2:]]]
    for letter in word[1:]:
        if letter not in _SHORT:
            raise AptError(f"E: Command line option '{letter}' [from {word}] {unknown}.")
    return [_SHORT[letter] for letter in word[1:]]


def usage(program: str) -> str:
    """Return the help of one program."""
    return "\n".join(
        (
            f"Usage: {program} [options] command [package ...]",
            "",
            f"Commands: {', '.join(OPERATIONS[program])}",
            "",
            f"The packages of this machine are {', '.join(repository.NAMES)}, according to /etc/apt/sources.list.d.",
            "The host's packages are installed too. Install any other from a file, such as ./NAME.deb.",
        )
    )


def _progress(call: Invocation, *steps: str) -> None:
    done = " Done" if sys.stdout.isatty() else ""
    for step in steps:
        call.say(f"{step}...{done}")


_READING = ("Reading package lists", "Building dependency tree", "Reading state information")


def _update(call: Invocation) -> None:
    architecture = repository.debian_architecture(os.uname().machine)
    update = fetch.Update(call.database, architecture, call.say, call.database.notices())
    with call.database.lock():
        update.run()
    _progress(call, *(_READING if call.program == "apt" else _READING[:1]))
    if update.failed:
        raise AptError(*update.messages)
    for line in update.messages:
        print(line, file=sys.stderr)
    if call.program == "apt":
        number = len(call.database.catalog().upgradable())
        if not number:
            call.say("All packages are up to date.")
        elif number == 1:
            call.say("1 package can be upgraded. Run 'apt list --upgradable' to see it.")
        else:
            call.say(f"{number} packages can be upgraded. Run 'apt list --upgradable' to see them.")


def _install(call: Invocation) -> None:
    archives = [word for word in call.names if word.startswith(("/", "./", "../"))]
    names = [word for word in call.names if word not in archives]
    for archive in archives:
        if not archive.endswith(".deb") or not os.path.isfile(archive):
            raise AptError(f"E: Unsupported file {archive} given on commandline")
    with call.database.lock():
        catalog = call.database.catalog()
        _progress(call, *_READING)
        with _explained(call, catalog):
            planned = plan.install(catalog, names, again=call.has("reinstall"))
        if call.has("only-upgrade"):
            planned.new.clear()
        for offer in planned.unchanged if call.has("reinstall") else ():
            call.say(f"Reinstallation of {offer.stanza['Package']} is not possible, it cannot be downloaded.")
        if names or not archives:
            _carry_out(call, planned, asks=bool(planned.held or planned.downgraded))
        if archives:
            _run_dpkg(call, "--install", *archives)
        if call.has("fix-broken"):
            _run_dpkg(call, "--configure", "--pending")


def _remove(call: Invocation) -> None:
    """Remove packages. Unlike the real apt, leave their dependents alone, so that dpkg refuses and names them."""
    purges = call.operation == "purge" or call.has("purge")
    with call.database.lock():
        catalog = call.database.catalog()
        _progress(call, *_READING)
        present = list(call.database.status())
        names = []
        for pattern in call.names:
            names += fnmatch.filter(present, pattern)
            if not fnmatch.filter([*present, *catalog.names], pattern):
                raise AptError(f"E: Unable to locate package {pattern}")
            if not fnmatch.filter(present, pattern):
                call.say(f"Package '{pattern}' is not installed, so not removed")
        for name in set(names).intersection(host_packages.OF_KUBETTE):
            raise AptError(f"E: Package '{name}' is a part of kubette, and could not be installed again")
        if names:
            call.say(f"The following packages will be REMOVED:\n  {' '.join(sorted(names))}")
        outdated = len(set(catalog.upgradable()).difference(names))
        call.say(f"0 upgraded, 0 newly installed, {len(names)} to remove and {outdated} not upgraded.")
        if not names or call.has("simulate"):
            return
        if not call.has("yes"):
            _ask()
        elif any(map(catalog.is_held, names)) and not call.has("allow-change-held-packages"):
            raise AptError(_HELD_WERE_CHANGED)
        _run_dpkg(call, "--force-hold", "--purge" if purges else "--remove", *names)


def _run_dpkg(call: Invocation, *words: str) -> None:
    """Run dpkg. The caller holds the frontend lock."""
    if shutil.which("dpkg") is None:
        raise AptError("E: This needs dpkg, which the host does not have.")
    command = [
        *call.database.dpkg_command(),
        *call.dpkg_options,
        *(["--dry-run"] if call.has("simulate") else []),
        *words,
    ]
    sys.stdout.flush()
    if code := subprocess.run(command, env=os.environ | {"DPKG_FRONTEND_LOCKED": "1"}, check=False).returncode:
        raise AptError(f"E: Sub-process /usr/bin/dpkg returned an error code ({code})")


@contextlib.contextmanager
def _explained(call: Invocation, catalog: Catalog) -> Iterator[None]:
    """Turn a PlanError into apt's messages, followed by our notes about the host's packages."""
    try:
        yield
    except plan.PlanError as error:
        for note in error.notes:
            call.say(note)
        raise AptError(*(f"E: {line}" for line in error.errors), *_host_notes(call, catalog.names)) from None


def _host_notes(call: Invocation, known: Sequence[str]) -> list[str]:
    """Return notes that say why a distribution's package is unavailable, and where the host has the program."""
    strange = [name for word in call.names if (name := word.partition("=")[0]) not in known and "/" not in name]
    notes = [f"N: {name} is here already: {path}, the host's." for name in strange if (path := shutil.which(name))]
    if strange:
        notes.append(repository.ONLY_KUBERNETES)
    return notes


def _upgrade(call: Invocation) -> None:
    with call.database.lock():
        catalog = call.database.catalog()
        _progress(call, *_READING)
        with _explained(call, catalog):
            planned = plan.upgrade(catalog, call.names)
        _progress(call, "Calculating upgrade")
        _carry_out(call, planned, asks=True)


def _clean(call: Invocation) -> None:
    with call.database.lock():
        call.database.forget_archives()


def _autoremove(call: Invocation) -> None:
    """Report that there is nothing to remove, because no package here is installed as a dependency."""
    _progress(call, *_READING)
    call.say(plan.Plan(not_upgraded=len(call.database.catalog().upgradable())).summary()[0])


def _carry_out(call: Invocation, planned: plan.Plan, asks: bool) -> None:
    for line in planned.summary():
        call.say(line)
    if not planned.changes:
        return
    if call.has("simulate"):
        for line in planned.simulation(call.database.catalog()):
            print(line)
        return
    if call.has("yes"):
        if planned.downgraded and not call.has("allow-downgrades"):
            raise AptError("E: Packages were downgraded and -y was used without --allow-downgrades.")
        if planned.held and not call.has("allow-change-held-packages"):
            raise AptError(_HELD_WERE_CHANGED)
    call.say("After this operation, 0 B of additional disk space will be used.")
    if asks and not call.has("yes"):
        _ask()
    _unpack(call.database, planned)


def _ask() -> None:
    print("Do you want to continue? [Y/n] ", end="", flush=True)
    answer = sys.stdin.readline()
    if not answer or answer.strip()[:1] not in ("", "y", "Y"):
        print("Abort.")
        raise AptError(status=1)


def _unpack(database: Database, planned: plan.Plan) -> None:
    """Install the planned packages, and print what dpkg would."""
    before = {name: stanza["Version"] for name, stanza in database.status().items()}
    number = database.number_of_files()
    for index, offer in enumerate(planned.changes):
        package = offer.stanza
        name = package["Package"]
        version = package["Version"]
        if offer in planned.downgraded:
            print(f"dpkg: warning: downgrading {name} from {before[name]} to {version}", file=sys.stderr)
        if offer in planned.new:
            print(f"Selecting previously unselected package {name}.")
        if index == 0:
            print(f"(Reading database ... {number} files and directories currently installed.)")
        print(f"Preparing to unpack .../{name}_{version}_{package['Architecture']}.deb ...")
        print(
            f"Unpacking {name} ({version}) over ({before[name]}) ..."
            if name in before
            else f"Unpacking {name} ({version}) ...",
            flush=True,
        )
        database.install(package)
    for offer in planned.changes:
        print(f"Setting up {offer.stanza['Package']} ({offer.version}) ...")


def _list(call: Invocation) -> None:
    catalog = call.database.catalog()
    print("Listing..." + (" Done" if sys.stdout.isatty() else ""))
    for line in listing.packages(
        catalog, call.names, call.has("installed"), call.has("upgradable"), call.has("all-versions")
    ):
        print(line)


def _madison(call: Invocation) -> None:
    for line in listing.madison(call.database.catalog(), call.names):
        print(line)


def _policy(call: Invocation) -> None:
    for line in listing.policy(call.database.catalog(), call.names):
        print(line)


def _records(call: Invocation) -> None:
    _print_records(listing.records(call.database.catalog(), call.names))


def _show(call: Invocation) -> None:
    _print_records(listing.show(call.database.catalog(), call.names))


def _print_records(text: str) -> None:
    if not text:
        raise AptError("E: No packages found")
    print(text, end="")


def _hold(call: Invocation) -> None:
    _set_hold(call, True, "{} set on hold.", "{} was already set on hold.")


def _unhold(call: Invocation) -> None:
    _set_hold(call, False, "Canceled hold on {}.", "{} was already not on hold.")


def _set_hold(call: Invocation, hold: bool, done: str, already: str) -> None:
    with call.database.lock():
        catalog = call.database.catalog()
        missing = [name for name in call.names if name not in catalog.installed]
        found = [name for name in dict.fromkeys(call.names) if name in catalog.installed]
        for name in found:
            if catalog.is_held(name) == hold:
                call.say(already.format(name))
            else:
                call.database.set_hold(name, hold)
                call.say(done.format(name))
    errors = [f"E: Unable to locate package {name}" for name in missing] + ([] if found else ["E: No packages found"])
    if errors:
        raise AptError(*errors)


def _manual(call: Invocation) -> None:
    catalog = call.database.catalog()
    missing = [name for name in call.names if not catalog.offers(name)]
    for name in call.names:
        if name in catalog.installed:
            call.say(f"{name} was already set to manually installed.")
        elif name not in missing:
            call.say(f"{name} can not be marked as it is not installed.")
    if missing:
        raise AptError(*(f"E: Unable to locate package {name}" for name in missing))


def _showhold(call: Invocation) -> None:
    for name in listing.held(call.database.catalog()):
        if not call.names or name in call.names:
            print(name)


_Operation = Callable[[Invocation], None]
_CHANGES: dict[str, _Operation] = {
    "update": _update,
    "install": _install,
    "remove": _remove,
    "purge": _remove,
    "clean": _clean,
    "upgrade": _upgrade,
    "autoremove": _autoremove,
}
OPERATIONS: dict[str, dict[str, _Operation]] = {
    "apt": {**_CHANGES, "full-upgrade": _upgrade, "list": _list, "show": _show, "policy": _policy},
    "apt-get": {**_CHANGES, "dist-upgrade": _upgrade},
    "apt-cache": {"madison": _madison, "policy": _policy, "show": _records},
    "apt-mark": {"hold": _hold, "unhold": _unhold, "showhold": _showhold, "manual": _manual},
}
