"""Stands in for BusyBox's wget, with its messages and a single attempt. The machine's GNU wget retries for minutes.

wget [-cqS] [--spider] [-O FILE] [-o LOGFILE] [--header STR]… [--post-data STR | --post-file FILE] [-Y on/off]
[--no-check-certificate] [-P DIR]
     [-U AGENT] [-T SEC] URL…
"""

import getopt
import http.client
import os
import socket
import ssl
import sys
import urllib.parse
from collections.abc import Sequence
from typing import IO

from kubette.stdx import ip_family

USAGE = """Usage: wget [-cqS] [--spider] [-O FILE] [-o LOGFILE] [--header STR]
\t[--post-data STR | --post-file FILE] [-Y on/off]
\t[--no-check-certificate] [-P DIR] [-U AGENT] [-T SEC] URL..."""
LONG = (
    "spider", "output-document=", "output-file=", "header=", "post-data=", "post-file=", "proxy=",
    "no-check-certificate", "directory-prefix=", "user-agent=", "timeout=", "quiet", "continue", "server-response",
    "tries=", "passive-ftp", "no-verbose", "no-clobber", "no-host-directories", "no-parent",
)  # fmt: skip
TIMEOUT_S = 900.0
REDIRECTS_MAX = 5
CHUNK_BYTES = 1 << 16


class WgetError(Exception):
    """A transfer has failed. The message is printed after `wget: `."""


class Transfer:
    """The command line's options, and one URL after another."""

    def __init__(self, options: list[tuple[str, str]]) -> None:
        given = dict(options)

        def value(short: str, long: str, default: str = "") -> str:
            return given.get(short, given.get(long, default))

        self.quiet = "-q" in given or "--quiet" in given
        self.shows_headers = "-S" in given or "--server-response" in given
        self.spider = "--spider" in given
        self.output = value("-O", "--output-document")
        self.directory = value("-P", "--directory-prefix")
        self.timeout_s = float(value("-T", "--timeout", str(TIMEOUT_S)))
        self.agent = value("-U", "--user-agent", "Wget")
        self.checks = "--no-check-certificate" not in given
        self.headers = [text.partition(":")[::2] for name, text in options if name == "--header"]
        self.body: bytes | None = given["--post-data"].encode() if "--post-data" in given else None
        if "--post-file" in given:
            with open(given["--post-file"], "rb") as file:
                self.body = file.read()

    def say(self, text: str) -> None:
        if not self.quiet:
            print(text, file=sys.stderr, flush=True)

    def fetch(self, url: str) -> None:
        """Download a URL, and follow its redirects. Raises WgetError."""
        name = ""
        for _ in range(REDIRECTS_MAX):
            parts = urllib.parse.urlsplit(url if "://" in url else f"http://{url}")
            if parts.scheme not in ("http", "https"):
                raise WgetError(f"not an http or ftp url: {url}")
            name = name or os.path.basename(parts.path) or "index.html"
            connection = self._connect(parts)
            try:
                response = self._ask(connection, parts)
                if response.status in (301, 302, 303, 307, 308) and (location := response.getheader("Location")):
                    url = urllib.parse.urljoin(parts.geturl(), location)
                    continue
                if response.status >= 300:
                    raise WgetError(
                        f"server returned error: HTTP/1.{response.version % 10} {response.status} {response.reason}"
                    )
                self._take(response, name)
                return
            except TimeoutError:
                raise WgetError("download timed out") from None
            except (OSError, http.client.HTTPException) as error:
                raise WgetError(f"error getting response: {getattr(error, 'strerror', None) or error}") from None
            finally:
                connection.close()
        raise WgetError("too many redirections")

    def _connect(self, parts: urllib.parse.SplitResult) -> http.client.HTTPConnection:
        host = parts.hostname or ""
        port = parts.port or (443 if parts.scheme == "https" else 80)
        try:
            address = str(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0][4][0])
        except OSError:
            raise WgetError(f"bad address '{host}'") from None
        self.say(f"Connecting to {host} ({ip_family.host_port(address, port)})")
        # This imitates BusyBox at each stage of a connection, so it must not get our proxies, trust and words.
        connection = http.client.HTTPConnection(host, port, timeout=self.timeout_s)
        try:
            connection.sock = socket.create_connection((address, port), self.timeout_s)
            if parts.scheme == "https":
                if self.checks:
                    self.say("wget: note: TLS certificate validation not implemented")
                context = ssl.create_default_context()
                context.check_hostname = False
                context.verify_mode = ssl.CERT_NONE
                connection.sock = context.wrap_socket(connection.sock, server_hostname=host)
        except TimeoutError:
            raise WgetError("download timed out") from None
        except ssl.SSLError as error:
            raise WgetError(f"TLS error from peer: {error.reason}") from None
        except OSError as error:
            raise WgetError(f"can't connect to remote host ({address}): {error.strerror}") from None
        return connection

    def _ask(self, connection: http.client.HTTPConnection, parts: urllib.parse.SplitResult) -> http.client.HTTPResponse:
        headers = {"User-Agent": self.agent, "Connection": "close"} | {
            name: value.strip() for name, value in self.headers
        }
        if self.body is not None:
            headers.setdefault("Content-Type", "application/x-www-form-urlencoded")
        connection.request(
            "GET" if self.body is None else "POST",
            urllib.parse.urlunsplit(("", "", parts.path or "/", parts.query, "")),
            self.body,
            headers,
        )
        response = connection.getresponse()
        if self.shows_headers:
            print(f"  HTTP/1.{response.version % 10} {response.status} {response.reason}", file=sys.stderr)
            for name, value in response.getheaders():
                print(f"  {name}: {value}", file=sys.stderr)
        return response

    def _take(self, response: http.client.HTTPResponse, name: str) -> None:
        if self.spider:
            self.say("remote file exists")
            return
        if self.output == "-":
            self.say("writing to stdout")
            _copy(response, sys.stdout.buffer)
            self.say("written to stdout")
            return
        path = self.output or os.path.join(self.directory, name)
        if not self.output and os.path.exists(path):
            raise WgetError(f"can't open '{path}': File exists")
        self.say(f"saving to '{path}'")
        with open(path, "wb") as file:
            _copy(response, file)
        self.say(f"'{path}' saved")


def _copy(response: http.client.HTTPResponse, target: IO[bytes]) -> None:
    while chunk := response.read(CHUNK_BYTES):
        target.write(chunk)
    target.flush()


def main(argv: Sequence[str] | None = None) -> int:
    """Run the program wget."""
    words = list(sys.argv[1:] if argv is None else argv)
    try:
        options, urls = getopt.gnu_getopt(words, "cqSO:o:Y:P:U:T:t:n:", LONG)
        transfer = Transfer(options)
    except (getopt.GetoptError, ValueError) as error:
        print(f"wget: {error}\n{USAGE}", file=sys.stderr)
        return 1
    except OSError as error:
        print(f"wget: can't open '{error.filename}': {error.strerror}", file=sys.stderr)
        return 1
    if not urls:
        print(USAGE, file=sys.stderr)
        return 1
    try:
        for url in urls:
            transfer.fetch(url)
    except (WgetError, OSError) as error:
        print(f"wget: {error}", file=sys.stderr)
        return 1
    return 0
