"""Dispatches the launcher's calls. Each imports only what it needs, because every command waits for two of them."""

import signal
import sys

from kubette.cli.container import sessions


def main(argv: list[str]) -> int:
    match argv:
        case ["run", session, home, directory, program, *words]:
            from kubette.cli.container import command

            return command.run(sessions.Session(session), home, directory, program, words)
        case ["watch-ports", session]:
            from kubette.cli.container import watcher

            watcher.run(sessions.Session(session))
        case ["requests", session]:
            sessions.Session(session).print_requests()
        case ["receive", session, ("answer" | "archive") as name]:
            sessions.Session(session).receive(name)
        case ["signal", session, name]:
            sessions.Session(session).send_signal(signal.Signals[f"SIG{name}"])
        case ["check-share", directory]:
            from kubette.cli.container import paths

            if directory == "/":
                sys.exit("its directory does not exist, or is the root directory")
            if paths.is_reserved(directory):
                sys.exit(f"the container needs its own {directory}")
        case ["share", directory]:
            from kubette.cli.container import helpers

            helpers.share(directory)
        case ["forward", port, *_]:  # A substitute's number is there for `launcher.published` to read.
            from kubette.cli.container import helpers

            helpers.forward(port)
        case _:
            sys.exit("error: the container is of another release than the launcher; remove it, and run scripts/up")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
