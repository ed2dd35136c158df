"""What the stand-ins for BusyBox's commands share: how they end after an error, and how they resolve a name."""

import getopt
import socket
import sys
from collections.abc import Callable, Sequence


class AppletError(Exception):
    """The command cannot go on. The message is printed after its name."""


def run(name: str, usage: str, command: Callable[[], int]) -> int:
    """Return the exit code of a command, and print its error."""
    try:
        return command()
    except (getopt.GetoptError, ValueError, OverflowError) as error:
        print(f"{name}: {error}\n{usage}" if str(error) else usage, file=sys.stderr)
    except AppletError as error:
        print(f"{name}: {error}", file=sys.stderr)
    except BrokenPipeError:
        pass
    except OSError as error:
        print(f"{name}: {error.strerror or error}", file=sys.stderr)
    except KeyboardInterrupt:
        return 130
    return 1


def main(name: str, usage: str, command: Callable[[Sequence[str]], int]) -> Callable[..., int]:
    """Return the entry point of a command that takes the words after its name."""

    def entry_point(argv: Sequence[str] | None = None) -> int:
        return run(name, usage, lambda: command(sys.argv[1:] if argv is None else argv))

    return entry_point


def address_of(host: str, family: int = socket.AF_UNSPEC) -> str:
    """Return a host's address. BusyBox prefers IPv4."""
    try:
        found = socket.getaddrinfo(host, None, family, socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        raise AppletError(f"bad address '{host}'") from None
    return str(min(found, key=lambda entry: entry[0] != socket.AF_INET)[4][0])
