"""curl for HTTP, with its common options and exit codes, for a machine that has none."""

import contextlib
import getopt
import http.client
import shutil
import signal
import socket
import ssl
import sys
import urllib.parse
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from kubette.runtime.stand_ins import applet

USAGE = "Usage: curl [-fgiIkLsSv] [-m SEC] [-o FILE] [-w FORMAT] [-X METHOD] [-H HEADER] [-d DATA] [--cacert FILE] URL"
_SHORT = "fgiIkLsSvm:o:w:X:H:d:"
_LONG = {
    "fail": "-f", "globoff": "-g", "include": "-i", "head": "-I", "insecure": "-k", "location": "-L", "silent": "-s",
    "show-error": "-S", "verbose": "-v", "max-time=": "-m", "output=": "-o", "write-out=": "-w", "request=": "-X",
    "header=": "-H", "data=": "-d", "cacert=": "--cacert", "connect-timeout=": "--connect-timeout",
}  # fmt: skip
CONNECT_S = 300.0
REDIRECTS_MAX = 50


class CurlError(Exception):
    """A transfer has failed with one of curl's exit codes."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


class _Transfer:
    """Fetches one URL as the options say."""

    def __init__(self, options: Sequence[tuple[str, str]]) -> None:
        self._given = dict(options)
        self._headers = {"User-Agent": "curl (kubette's stand-in)", "Accept": "*/*"}
        self._body = b"&".join(_data(value) for name, value in options if name == "-d")
        if "-d" in self._given:
            self._headers["Content-Type"] = "application/x-www-form-urlencoded"
        for header in [value for name, value in options if name == "-H"]:
            name, _, value = header.partition(":")
            self._headers[name.title()] = value.strip()
        usual_method = "POST" if "-d" in self._given else "GET"
        self._method = self._given.get("-X", "HEAD" if "-I" in self._given else usual_method)
        self.status = 0

    def fetch(self, url: str) -> None:
        for _ in range(REDIRECTS_MAX):
            parts = urllib.parse.urlsplit(url if "://" in url else f"http://{url}")
            with contextlib.closing(self._connect(parts)) as connection:
                target = urllib.parse.urlunsplit(("", "", parts.path or "/", parts.query, ""))
                try:
                    connection.request(self._method, target, self._body or None, self._headers)
                    response = connection.getresponse()
                except (http.client.HTTPException, ConnectionError):
                    raise CurlError(52, "Empty reply from server") from None
                self.status = response.status
                location = response.getheader("Location")
                if not ("-L" in self._given and location and 300 <= response.status < 400):
                    self._show(response)
                    return
                url = urllib.parse.urljoin(parts.geturl(), location)
        raise CurlError(47, f"Maximum ({REDIRECTS_MAX}) redirects followed")

    def _connect(self, parts: urllib.parse.SplitResult) -> http.client.HTTPConnection:
        # This runs in a container and has curl's words, so it must not get our proxies, trust and errors.
        host = parts.hostname or ""
        timeout_s = float(self._given.get("--connect-timeout", CONNECT_S))
        if parts.scheme == "http":
            connection = http.client.HTTPConnection(host, parts.port or 80, timeout_s)
        elif parts.scheme == "https":
            connection = http.client.HTTPSConnection(host, parts.port or 443, timeout=timeout_s, context=self._trust())
        else:
            raise CurlError(1, f'Protocol "{parts.scheme}" not supported')
        try:
            connection.connect()
        except socket.gaierror:
            raise CurlError(6, f"Could not resolve host: {host}") from None
        except ssl.SSLCertVerificationError as error:
            raise CurlError(60, f"SSL certificate problem: {error.verify_message}") from None
        except ssl.SSLError as error:
            raise CurlError(35, f"TLS connect error: {error.reason}") from None
        except TimeoutError:
            raise CurlError(28, f"Failed to connect to {host} port {connection.port}: Timeout was reached") from None
        except OSError as error:
            raise CurlError(7, f"Failed to connect to {host} port {connection.port}: {error.strerror}") from None
        connection.sock.settimeout(None)
        return connection

    def _trust(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self._given.get("--cacert"))
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 is stricter than curl.
        if "-k" in self._given:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        return context

    def _show(self, response: http.client.HTTPResponse) -> None:
        head = [f"HTTP/1.{response.version % 10} {response.status} {response.reason}"]
        head += [f"{name}: {value}" for name, value in response.getheaders()]
        if "-v" in self._given:
            print("".join(f"< {line}\n" for line in head), end="", file=sys.stderr)
        if "-f" in self._given and response.status >= 400:
            raise CurlError(22, f"The requested URL returned error: {response.status}")
        path = self._given.get("-o", "-")
        with contextlib.nullcontext(sys.stdout.buffer) if path == "-" else open(path, "wb") as output:
            if "-i" in self._given or "-I" in self._given:
                output.write("\r\n".join([*head, "", ""]).encode("latin-1"))
            try:
                shutil.copyfileobj(response, output)
            except http.client.HTTPException:
                raise CurlError(18, "transfer closed with outstanding read data remaining") from None
            output.flush()


def _data(given: str) -> bytes:
    if not given.startswith("@"):
        return given.encode()
    content = sys.stdin.buffer.read() if given == "@-" else Path(given[1:]).read_bytes()
    return content.replace(b"\r", b"").replace(b"\n", b"")


def _time_out(*_: object) -> NoReturn:
    raise CurlError(28, "Operation timed out")


def _curl(words: Sequence[str]) -> int:
    spelled, urls = getopt.gnu_getopt(list(words), _SHORT, list(_LONG))
    short_names = {f"--{name.rstrip('=')}": short for name, short in _LONG.items()}
    options = [(short_names.get(name, name), value) for name, value in spelled]
    given = dict(options)
    summary = given.get("-w", "").replace("\\n", "\n")
    if len(urls) != 1:
        raise getopt.GetoptError("this stand-in takes one URL")
    if "%{" in summary.replace("%{http_code}", ""):
        raise getopt.GetoptError("this stand-in can write out only %{http_code}")
    transfer = _Transfer(options)
    code = 0
    signal.signal(signal.SIGALRM, _time_out)
    signal.setitimer(signal.ITIMER_REAL, float(given.get("-m", 0)))
    try:
        transfer.fetch(urls[0])
    except CurlError as error:
        code = error.code
        if "-s" not in given or "-S" in given:
            print(f"curl: ({code}) {error}", file=sys.stderr)
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
    print(summary.replace("%{http_code}", f"{transfer.status:03}"), end="")
    return code


curl = applet.main("curl", USAGE, _curl)
