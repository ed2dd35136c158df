"""`kubette versions [LINE]` lists the newest release of every line, or all releases and prereleases of one."""

import json

from kubette.api import releases
from kubette.api.releases import Release
from kubette.cli import common_flags
from kubette.cluster.errors import CommandError
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.stdx.tables import table
from kubette.stdx.terminal import print_exact, print_out


class Options(BaseOptions):
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = "List the Kubernetes releases that a cluster can run: kubette versions [LINE]"
    return common_flags.flag_set("versions", description, positional=True, options=Options)


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    if len(options.args) > 1:
        raise FlagError("expected at most one line, such as v1.36")
    shown = _of_line(options.args[0]) if options.args else _newest_of_lines()
    rows = [_row(release) for release in shown]
    if options.output == "json":
        print_exact(json.dumps(rows, indent=2))
    else:
        print_out(
            table(
                [
                    ("VERSION", "STAGE", "SUPPORT", "END-OF-LIFE", "ETCD", "COREDNS", "PAUSE"),
                    *(tuple(row.values()) for row in rows),
                ]
            )
        )
    return 0


def _newest_of_lines() -> list[Release]:
    return [releases.latest(f"v1.{minor}") for minor in range(releases.NEWEST_MINOR, releases.OLDEST_MINOR - 1, -1)]


def _of_line(text: str) -> list[Release]:
    try:
        wanted = releases.parse(text)
    except ValueError as error:
        raise CommandError(str(error)) from None
    found = [release for release in (*releases.RELEASES, *releases.PRERELEASES) if release[:2] == wanted[:2]]
    if not found:
        raise CommandError(
            f"no release of {wanted.line} is known: there are v1.{releases.OLDEST_MINOR} to v1.{releases.NEWEST_MINOR}"
        )
    return sorted(found, reverse=True)


def _row(release: Release) -> dict[str, str]:
    """Return a release's row. The newest three lines get patches, and a prerelease is only for testing."""
    companions = releases.companions(release.minor, release.patch)
    supported = (
        "none" if release.stage != releases.STABLE else "supported" if releases.is_supported(release) else "ended"
    )
    return {
        "version": str(release),
        "stage": release.stage,
        "support": supported,
        "endOfLife": releases.end_of_life(release.minor),
        "etcd": companions.etcd,
        "coredns": companions.coredns,
        "pause": companions.pause,
    }
