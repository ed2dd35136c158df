"""Pure: reads a configuration file, which replaces the flags, or environment variables, which complete them."""

from collections.abc import Callable, Mapping

from kubette.apimachinery import go_values
from kubette.component_base.cli.flags import Flag, FlagError, FlagSet, Notice
from kubette.program_options.etcd.flag_table import Options

PREFIX = "ETCD_"
_SIDES = {"client-transport-security": "", "peer-transport-security": "peer-"}
# The keys of the two sections, each with its flag's name without the section's prefix.
_SECURITY = {
    "cert-file": "cert-file",
    "key-file": "key-file",
    "client-cert-file": "client-cert-file",
    "client-key-file": "client-key-file",
    "client-cert-auth": "client-cert-auth",
    "trusted-ca-file": "trusted-ca-file",
    "auto-tls": "auto-tls",
    "skip-client-san-verification": "skip-client-san-verification",
}
_FLAGS_OF_FIELDS = {"experimental-snapshot-catch-up-entries": "experimental-snapshot-catchup-entries"}


class ShadowedVariable(FlagError):
    """A setting is both a variable and a flag. The second parenthesis in the text is upstream's."""

    def __init__(self, name: str) -> None:
        super().__init__(
            "conflicting environment variable is shadowed by corresponding command-line flag "
            "(either unset environment variable or disable flag))"
        )
        self.name = name


def variable(flag: str) -> str:
    return PREFIX + flag.upper().replace("-", "_")


def apply_environment(
    flags: FlagSet, options: Options, environment: Mapping[str, str], warn: Callable[[str], None] = lambda line: None
) -> None:
    """Set missing flags from the environment, and pass upstream's warnings to `warn`. Raises FlagError.

    A variable and a flag for the same thing are refused, as by upstream since 3.4: one of them would be ignored.
    """
    used = {}
    for flag in flags.flags.values():
        key = variable(flag.name)
        value = environment.get(key)
        if flag.name in options.changed:
            if key in environment:
                raise ShadowedVariable(key)
            continue
        if value:
            try:
                setattr(options, flag.dest, flag.parse(value))
            except ValueError as error:
                raise FlagError(f'invalid value "{value}" for {key}: {error}') from None
            options.changed.add(flag.name)
            used[key] = value
    for key, value in environment.items():
        if key in used:
            warn(f"recognized and used environment variable {key}={value}")
        elif key.startswith(PREFIX) and key != PREFIX + "UNSUPPORTED_ARCH":
            warn(f"unrecognized environment variable {key}={value}")


def from_file(flags: FlagSet, document: object) -> Options:
    """Return the options that a configuration file sets, with defaults for the rest. Raises FlagError.

    As upstream, unknown fields are ignored. Unlike upstream, the log names them.
    """
    if document is None:
        document = {}
    if not isinstance(document, dict):
        raise FlagError(
            "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal into Go value of type "
            "embed.configYAML"
        )
    options = flags.parse_as(Options, ())
    for key, value in document.items():
        if key in _SIDES:
            _take_security(flags, options, key, value)
        else:
            _take(flags, options, _FLAGS_OF_FIELDS.get(key, str(key)), value, str(key))
    return options


def _take_security(flags: FlagSet, options: Options, section: str, value: object) -> None:
    if value is None:
        return
    if not isinstance(value, dict):
        raise FlagError(f"invalid {section}")
    prefix = _SIDES[section]
    for key, item in value.items():
        if key in ("allowed-cn", "allowed-hostname"):
            names = tuple(item) if isinstance(item, list) else (str(item),) if item else ()
            setattr(options, f"{prefix or 'client-'}cert-{key}".replace("-", "_"), names)
        elif key in _SECURITY:
            _take(flags, options, prefix + _SECURITY[key], item, f"{section}.{key}")
        else:
            _ignore(options, f"{section}.{key}")


def _ignore(options: Options, field: str) -> None:
    options.notices.append(Notice("Ignored a field of the configuration file", field, "this release does not have it"))


def _take(flags: FlagSet, options: Options, name: str, value: object, shown: str = "") -> None:
    flag = flags.flags.get(name)
    if flag is None or name == "config-file":
        _ignore(options, shown or name)
        return
    if value is None:
        return  # a key without a value leaves the default
    try:
        parsed = _parsed(flag, value)
    except ValueError as error:
        raise FlagError(f'invalid value "{value}" for {shown or name} in the configuration file: {error}') from None
    setattr(options, flag.dest, parsed)
    options.changed.add(flag.name)


def _parsed(flag: Flag, value: object) -> object:
    """Read a YAML value, which must have the type that upstream's reader wants. Raises ValueError."""
    field = f"configYAML.{flag.name}"
    if flag.kind == "bool":
        if not isinstance(value, bool):
            raise ValueError(go_values.mismatch(value, field, "bool"))
        return value
    if flag.kind in ("int", "uint"):
        if not isinstance(value, int) or isinstance(value, bool):
            raise ValueError(go_values.mismatch(value, field, flag.kind))
        return flag.parse(str(value))
    if flag.kind == "duration":
        # Go's JSON decoder accepts a time.Duration only as nanoseconds.
        if not isinstance(value, int) or isinstance(value, bool):
            raise ValueError(go_values.mismatch(value, field, "time.Duration"))
        return value / 1e9
    if isinstance(value, list):
        return flag.parse(",".join(str(each) for each in value))
    if isinstance(value, bool):
        return flag.parse(str(value).lower())
    return flag.parse(str(value))
