"""`etcdutl migrate` and `etcdutl check`: the files of a stopped member made ready for another release of etcd."""

import re
import sys
from pathlib import Path

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcdctl import versions
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError, bad_args
from kubette.etcdctl.log_lines import log_offline
from kubette.stdx import go_integers


def _migrate(context: Context) -> None:
    from kubette.etcd import offline
    from kubette.etcd.storage import storage_version

    options = context.options
    target = _version(options.target_version)
    if target < storage_version.OLDEST:
        raise bad_args(f'target version "{storage_version.text(target)}" not supported. Minimal "3.5"')
    data_dir = Path(options.data_dir)
    try:
        with offline.held(data_dir, data_dir / "member" / "wal", _say_waiting, getattr(options, "timeout", 0.0)):
            _change(data_dir, target, options.force)
    except offline.OfflineError as error:
        raise CommandError(str(error)) from error


def _version(text: str) -> tuple[int, int]:
    if text.count(".") != 1:
        raise bad_args(f'wrong target version format, expected "X.Y", got "{text}"')
    if sign := re.search("[-+]", text):  # In a semantic version, a sign ends the numbers.
        raise bad_args(f"failed to parse target version: {text[: sign.start()]} is not in dotted-tri format")
    major, _, minor = text.partition(".")
    try:
        return go_integers.parse_int(major), go_integers.parse_int(minor)
    except ValueError as error:
        raise bad_args(f"failed to parse target version: {error}") from None


def _change(data_dir: Path, target: tuple[int, int], force: bool) -> None:
    from kubette.etcd import offline
    from kubette.etcd.storage import storage_version

    buckets, meta = offline.database(data_dir)
    try:
        current = storage_version.of(meta)
    except storage_version.StorageVersionError as error:
        log_offline(
            "failed to detect storage version. Please make sure you are using data dir from etcd v3.5 and older",
            "error",
        )
        raise CommandError(str(error)) from None
    if current == target:
        log_offline("storage version up-to-date", **{"storage-version": storage_version.text(target)})
        return
    # An unreadable log would not work in another release either.
    offline.read(data_dir, data_dir / "member" / "wal")
    major, minor = map(int, versions.release()[1].split("."))
    try:
        storage_version.check(current, target, (major, minor))
        log_offline("updated storage version", **{"new-storage-version": storage_version.mark(target).decode()})
    except storage_version.StorageVersionError as error:
        if not force:
            raise CommandError(str(error)) from None
        log_offline("normal migrate failed, trying with force", error=str(error))
        if target < storage_version.FIRST_MARKED:
            log_offline("forcefully cleared storage version", "warn")
        else:
            log_offline("forcefully set storage version", "warn", **{"storage-version": storage_version.text(target)})
    offline.write_meta(data_dir, buckets, storage_version.marked(meta, target))


def _say_waiting(database: Path) -> None:
    print(f"waiting to acquire lock on {database}", file=sys.stderr, flush=True)


def _check_v2_store(context: Context) -> None:
    from kubette.etcd import offline

    try:
        if offline.has_v2_content(Path(context.options.data_dir)):
            raise CommandError("detected custom content in v2store")
    except offline.OfflineError as error:
        raise CommandError(str(error)) from error
    print("No custom content found in v2store.")


def _migrate_flags(flags: FlagSet) -> None:
    flags.string("data-dir", "", "The data directory of the member, which must be stopped.")
    target = "The minor release that will open the files, such as 3.6. The oldest is 3.5."
    flags.string("target-version", "", target)
    flags.bool(
        "force", False, "Write the new version even if the checks fail. etcd may then be unable to use the data."
    )


def _check_flags(flags: FlagSet) -> None:
    flags.string("data-dir", "", "The data directory of the member, which must be stopped.")


MIGRATE = Command(
    "migrate",
    "Mark a stopped member's files for another release of etcd",
    _migrate,
    _migrate_flags,
    required=("data-dir", "target-version"),
    lacking_in=("3.5",),
)
_V2_STORE = Command(
    "v2store",
    "Look for v2 data, which must be gone before an upgrade to 3.6",
    _check_v2_store,
    _check_flags,
    required=("data-dir",),
)
CHECK = Command(
    "check <subcommand>",
    "Examine the files of a stopped member",
    commands=(_V2_STORE,),
    lacking_in=("3.6", "3.7"),
    advice="On a real server, run this check with etcdutl 3.5 before the upgrade.",
)
