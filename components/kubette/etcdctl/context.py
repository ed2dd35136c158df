"""Gives every command its arguments, its connection, and the printer that its flags select."""

import getpass
import os
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NoReturn, cast

from google.protobuf.message import Message

from kubette.component_base.cli.command_tree import Command, Invocation
from kubette.component_base.cli.flags import FlagSet, format_duration
from kubette.etcdctl import log_lines, own_release, printers
from kubette.etcdctl.connection import Connection, Response, Settings
from kubette.etcdctl.errors import CommandError, Exit, bad_args
from kubette.etcdctl.options import Options
from kubette.etcdctl.printers import Answer, Style

ENVIRONMENT_PREFIX = "ETCDCTL_"
_WITHOUT_FLAG = frozenset({"ETCDCTL_API", "ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"})


def global_flags(flags: FlagSet) -> None:
    """Declare the flags that every command accepts."""
    flags.strings(
        "endpoints",
        ["127.0.0.1:2379"],
        "The client URLs of the members to talk to. Name several, so that one may be down.",
    )
    flags.bool(
        "debug", False, "Print the value of each global flag first. This shows what the ETCDCTL_* variables have set."
    )
    flags.string(
        "write-out",
        "simple",
        "How to print the result: simple, table, json, fields or protobuf. Only some commands have a table.",
        "w",
    )
    flags.bool(
        "hex", False, "Show keys and values in hexadecimal, which keeps binary data from garbling your terminal."
    )
    if own_release.since("3.7"):
        flags.string("auth-jwt-token", "", "Log in with this signed token, in place of --user and --password.")
    if own_release.since("3.6"):
        sent = "Refuse to send a request with more bytes than this. With 0, only the server sets a limit."
        flags.int("max-request-bytes", 0, sent)
        flags.int("max-recv-bytes", 0, "Fail if a response has more bytes than this. 0 sets no limit.")
    flags.duration("dial-timeout", 2.0, "How long to try to connect before giving up.")
    flags.duration(
        "command-timeout",
        5.0,
        "How long to wait for a response. Raise it for slow work, such as defragmenting a large database.",
    )
    flags.duration(
        "keepalive-time",
        2.0,
        "How long a connection may be silent before etcdctl pings the member. Less than 10s counts as 10s.",
    )
    flags.duration("keepalive-timeout", 6.0, "How long a ping may go unanswered before the connection counts as dead.")
    flags.bool(
        "insecure-transport", True, "Use no TLS for an endpoint without a scheme, unless a certificate flag is given."
    )
    flags.bool("insecure-discovery", True, "Also use the endpoints without TLS that --discovery-srv finds.")
    skip = (
        "Trust any server, whatever its certificate says. An impostor could then read your requests, so prefer "
        "--cacert."
    )
    flags.bool("insecure-skip-tls-verify", False, skip)
    flags.string("cert", "", "The client certificate to show. An etcd that kubeadm has set up demands one.")
    flags.string("key", "", "The private key that belongs to --cert.")
    flags.string(
        "cacert",
        "",
        "The CA that signed the members' certificates. kubeadm keeps it in /etc/kubernetes/pki/etcd/ca.crt.",
    )
    flags.string(
        "user", "", "Log in as NAME or NAME:PASSWORD, once authentication is on. etcdctl asks for a missing password."
    )
    flags.string(
        "password", "", "The password for --user, whose whole value is then the name, even with a colon in it."
    )
    flags.string(
        "discovery-srv", "", "Look the members up in this domain's SRV records, so that you need not list them.", "d"
    )
    flags.string(
        "discovery-srv-name", "", "A suffix for the names of those SRV records, if several clusters share the domain."
    )


def apply_environment(flags: FlagSet, options: Options, environment: Mapping[str, str]) -> None:
    """Set missing flags from variables such as `ETCDCTL_CACERT`. Giving both is an error, as it is upstream."""
    for flag in flags.flags.values():
        name = ENVIRONMENT_PREFIX + flag.name.upper().replace("-", "_")
        value = environment.get(name, "")
        if not value:
            continue
        if flag.name in options.changed:
            _refuse_shadowed(name)
        try:
            setattr(options, flag.dest, flag.parse(value))
        except ValueError as error:
            raise CommandError(f'invalid value "{value}" for {name}: {error}') from None
        options.changed.add(flag.name)
    known = {ENVIRONMENT_PREFIX + name.upper().replace("-", "_") for name in flags.flags} | _WITHOUT_FLAG
    for name in sorted(environment):
        if name.startswith(ENVIRONMENT_PREFIX) and name not in known:
            _warn_of_unknown(f"{name}={environment[name]}")
    if getattr(options, "debug", False):  # etcdutl has none
        for flag in sorted(flags.flags.values(), key=lambda each: each.name):
            print(
                (
                    f"{ENVIRONMENT_PREFIX}{flag.name.upper().replace('-', '_')}"
                    f"={_as_go(getattr(options, flag.dest), flag.kind)}"
                ),
                file=sys.stderr,
            )


def _refuse_shadowed(name: str) -> NoReturn:
    text = "is shadowed by corresponding command-line flag (either unset environment variable or disable flag)"
    if log_lines.is_before_zap():
        raise CommandError(f'conflicting environment variable "{name}" {text}')
    # The second parenthesis is upstream's.
    log_lines.log_line(f"conflicting environment variable {text})", "fatal", **{"environment-variable": name})
    raise CommandError("")


def _warn_of_unknown(variable: str) -> None:
    if log_lines.is_before_zap():
        print(f"pkg/flags: unrecognized environment variable {variable}", file=sys.stderr)
    else:
        log_lines.log_line("unrecognized environment variable", "warn", **{"environment-variable": variable})


def _as_go(value: Any, kind: str) -> str:
    """Format a flag's value as Go prints it."""
    if kind == "duration":
        return format_duration(value)
    if kind == "strings":
        return f"[{','.join(value)}]"
    return str(value).lower() if kind == "bool" else str(value)


@dataclass(slots=True)
class Context:
    """One run of one command."""

    invocation: Invocation
    _connection: Connection | None = None
    _settings: Settings | None = None

    @property
    def args(self) -> list[str]:
        return self.options.args

    @property
    def options(self) -> Options:
        return cast(Options, self.invocation.options)

    @property
    def style(self) -> Style:
        options = self.options
        if options.write_out not in printers.FORMATS:
            raise CommandError("unsupported output format", Exit.BAD_FEATURE)
        return Style(options.write_out, getattr(options, "hex", False))  # etcdutl has no such flag: it prints no keys

    def need_args(self, count: int, complaint: str) -> list[str]:
        if len(self.args) != count:
            raise bad_args(complaint)
        return self.args

    def show(self, kind: str, message: object, **more: object) -> None:
        """Print a response in the format asked for."""
        self.show_as(self.style, kind, message, **more)

    def show_as(self, style: Style, kind: str, message: object, **more: object) -> None:
        sys.stdout.flush()
        sys.stdout.buffer.write(printers.render(Answer(kind, message, more), style))
        sys.stdout.buffer.flush()

    @property
    def settings(self) -> Settings:
        if self._settings is None:
            self._settings = self._read_settings()
        return self._settings

    def connect(self) -> Connection:
        """Return this command's connection. The output format is checked first, before anything is changed."""
        _ = self.style
        if self._connection is None:
            self._connection = Connection(self.settings)
        return self._connection

    def call(
        self,
        method: str,
        request: Message,
        response: type[Response],
        *,
        timeout_s: float | None = None,
        endpoint: str = "",
    ) -> Response:
        return self.connect().call(method, request, response, timeout_s=timeout_s, endpoint=endpoint)

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()

    def _read_settings(self) -> Settings:
        options = self.options
        if "ETCDCTL_API" in os.environ and own_release.since("3.6"):  # There is only one API left.
            _warn_of_unknown(f"ETCDCTL_API={os.environ['ETCDCTL_API']}")
        for name in ("cert", "key", "cacert"):
            if name in options.changed and not getattr(options, name):
                raise bad_args(f"empty string is passed to --{name} option")
        user = options.user
        password = options.password
        if user and not password:
            user, colon, password = user.partition(":")
            if not colon:
                password = ask_password("Password: ")
        if user and getattr(options, "auth_jwt_token", ""):
            raise CommandError("Username/Password and Token configurations are mutually exclusive", Exit.BAD_CONNECTION)
        settings = Settings(
            endpoints=_endpoints(options),
            cert=options.cert,
            key=options.key,
            cacert=options.cacert,
            server_name="" if options.insecure_discovery else options.discovery_srv,
            insecure_transport=options.insecure_transport,
            insecure_skip_tls_verify=options.insecure_skip_tls_verify,
            user=user,
            password=password,
            dial_timeout_s=options.dial_timeout,
            command_timeout_s=options.command_timeout,
            keepalive_time_s=options.keepalive_time,
            keepalive_timeout_s=options.keepalive_timeout,
            max_request_bytes=getattr(options, "max_request_bytes", 0),
            max_response_bytes=getattr(options, "max_recv_bytes", 0),
            token=getattr(options, "auth_jwt_token", ""),
        )
        settings.check_certificate()
        return settings


def _print_options(context: Context) -> None:
    flags = FlagSet("etcdctl")
    global_flags(flags)
    print("Every command takes these flags:", "", *flags.lines(), sep="\n")


OPTIONS = Command("options", "List the flags that every command takes", _print_options, since="3.7")


def _endpoints(options: Options) -> tuple[str, ...]:
    if options.discovery_srv:
        from kubette.etcdctl import discovery

        if found := discovery.endpoints(options.discovery_srv, options.discovery_srv_name, options.insecure_discovery):
            return found
    if not options.endpoints:
        raise bad_args("no endpoints")
    return tuple(each.strip() for each in options.endpoints)


def ask_password(prompt: str) -> str:
    """Read a password from the standard input, as upstream does. `getpass` alone would prefer the terminal to it."""
    try:
        if sys.stdin and not sys.stdin.isatty():
            password = input(prompt)
            print(flush=True)
            return password
        return getpass.getpass(prompt)
    except (EOFError, OSError) as error:
        raise bad_args(f"failed to ask password: {str(error) or 'EOF'}") from error
