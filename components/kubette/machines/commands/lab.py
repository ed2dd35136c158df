"""`kubette` on a machine. It sends its arguments to the host, which serves only a few verbs of `kubette lab`."""

import shutil
import socket
import sys

from kubette.stdx import json_lines

SOCKET = "/run/kubette/lab.sock"


def main(words: list[str]) -> int:
    columns = shutil.get_terminal_size((0, 0)).columns
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(SOCKET)
            json_lines.send(connection, {"words": words, "columns": columns})
            for response in map(json_lines.decode, connection.makefile("rb")):
                print(response.get("output", ""), end="", flush=True)
                print(response.get("errors", ""), end="", file=sys.stderr, flush=True)
                if "code" in response:
                    return int(response["code"])
    except PermissionError:
        print("error: only root can use kubette on a machine; try sudo", file=sys.stderr)
        return 1
    except (OSError, ValueError) as error:
        print(f"error: cannot reach kubette on the host: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    print("error: kubette on the host has ended without a response", file=sys.stderr)
    return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
