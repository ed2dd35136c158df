"""`kind version`."""

from kubette.cli.kind import options
from kubette.component_base import version
from kubette.stdx import package
from kubette.stdx.terminal import print_out

NUMBER = "0.32.0"  # the release of kind whose command line this follows; scripts compare it with their minimum


def show(given: options.Global) -> None:
    if given.quiet:
        print_out(NUMBER)
    else:
        # kind prints its Go version as the third word.
        print_out(f"kind v{NUMBER} kubette{package.VERSION} {version.go_platform()}")
