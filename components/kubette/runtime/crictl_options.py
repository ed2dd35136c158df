"""Pure: the flags of crictl."""

from kubette.component_base import flags, option


class Options(flags.Options):
    """The flags of all commands. `crictl.COMMANDS` says which of them each command takes."""

    all: bool = option.boolean(help="Remove all", shorthand="a")
    prune: bool = option.boolean(help="Remove all unused images", shorthand="q")
    quiet: bool = option.boolean(help="Only display IDs", shorthand="q")
    name: str = option.string(help="Filter by name")
    namespace: str = option.string(help="Filter by pod namespace")
    state: str = option.string(help="Filter by state", shorthand="s")
    pod: str = option.string(help="Filter by pod id", shorthand="p")
    last: int = option.integer(help="Show last n recently created", shorthand="n")
    latest: bool = option.boolean(help="Show the most recently created", shorthand="l")
    output: str = option.string("table", "Output format: json, yaml, table", shorthand="o")
    digests: bool = option.boolean(help="Show digests")
    tail: int = option.integer(-1, "Number of lines to show from the end of the logs")
    timestamps: bool = option.boolean(help="Show timestamps", shorthand="t")
    sync: bool = option.boolean(True, "Run the command synchronously: the only way here", shorthand="s")
    timeout: int = option.integer(0, "Seconds until the command or container is killed", shorthand="t")
    creds: str = option.string(help="Use USERNAME:PASSWORD for accessing the registry")
    pull_timeout: float = option.duration(0.0, "Maximum time to be used for pulling the image, a day if set to 0s")
    force: bool = option.boolean(help="Force removal", shorthand="f")
