"""Pure: the flags of crictl."""

from kubette.component_base.cli import flags, option

Texts = list[str]  # In the class, `list` is the name of a flag.


class Options(flags.Options):
    """The flags of all commands. `crictl.COMMANDS` says which of them each command takes, and their short forms."""

    # Selection
    all: bool = option.boolean(help="Select all, whatever their state")
    filter: Texts = option.strings(help="Select images by dangling=BOOL, reference=REGEX, before=IMAGE or since=IMAGE")
    id: str = option.string(help="Select the one whose id begins like this")
    image: str = option.string(help="Select the containers that run this image")
    label: Texts = option.strings(help="Select those with this label, given as KEY=VALUE")
    last: int = option.integer(help="Select the n most recently created, whatever their state")
    latest: bool = option.boolean(help="Select the most recently created, whatever its state")
    name: str = option.string(help="Select by name, which is a regular expression for containers and pods")
    namespace: str = option.string(help="Select those whose Kubernetes namespace matches this regular expression")
    pod: str = option.string(help="Select the containers of one pod, by its id from 'crictl pods'")
    prune: bool = option.boolean(help="Delete every image that no container uses, to free disk space")
    state: str = option.string(help="Select those in one state, such as exited for containers or notready for pods")

    # Output
    digests: bool = option.boolean(help="Add a column with each image's digest")
    no_trunc: bool = option.boolean(help="Show whole ids")
    output: str = option.string("table", "Output format: json, yaml, table or go-template")
    pinned: bool = option.boolean(help="Show whether each image is pinned")
    quiet: bool = option.boolean(help="Print less: only the ids, or no verbose information")
    resolve_image_path: bool = option.boolean(help="Show the image's name instead of its id")
    seconds: int = option.integer(1, "Seconds between the two samples of CPU usage")
    template: str = option.string(help="The template for --output go-template")
    verbose: bool = option.boolean(help="Show details instead of a table")
    watch: bool = option.boolean(help="Keep updating the output")

    # Logs
    follow: bool = option.boolean(help="Follow the log until the container ends")
    limit_bytes: int = option.integer(-1, "Print at most this many bytes")
    previous: bool = option.boolean(help="Show the log of the container's previous instance")
    reopen: bool = option.boolean(help="Make the runtime reopen the log file")
    since: str = option.string(help="Show lines since a time (2013-01-02T13:23:37) or of a period (42m)")
    stream: str = option.string(help="Show only stdout or stderr")
    tail: int = option.integer(-1, "Print only the last lines, this many of them")
    timestamps: bool = option.boolean(help="Begin each line with the time when it was written")

    # Streams
    ignore_errors: bool = option.boolean(help="Ignore a command that fails")
    interactive: bool = option.boolean(help="Pass standard input to the command")
    parallel: bool = option.boolean(help="Run the command in all selected containers at once")
    stdin: bool = option.boolean(help="Pass standard input to the container")
    sync: bool = option.boolean(help="Print the output when the command has ended")
    timeout: int = option.integer(0, "Seconds until the command or container is killed")
    tls_ca: str = option.string(help="Not supported")
    tls_cert: str = option.string(help="Not supported")
    tls_key: str = option.string(help="Not supported")
    tls_sni: str = option.string(help="Not supported")
    transport: str = option.string("websocket", "spdy or websocket; this crictl uses a WebSocket for both")
    tty: bool = option.boolean(help="Allocate a terminal")

    # Creation and removal
    annotation: Texts = option.strings(help="A key=value annotation for the pulled image")
    auth: str = option.string(
        help="Log in to the registry with USERNAME:PASSWORD in base64, as Docker's config.json has it"
    )
    cancel_timeout: float = option.duration(0.0, "How long to wait for the runtime")
    creds: str = option.string(help="Log in to a private registry as USERNAME:PASSWORD")
    export: str = option.string(help="The archive for the checkpoint")
    force: bool = option.boolean(help="Remove it even if it is running")
    keep_logs: bool = option.boolean(help="Keep the container's log files")
    no_pull: bool = option.boolean(help="Do not pull the image")
    pod_config: str = option.string(help="The pod for which the image is pulled")
    pull_timeout: float = option.duration(0.0, "Give up a download after this long; 0s allows a day")
    runtime: str = option.string(help="The runtime handler")
    username: str = option.string(help="Log in to the registry as this user, and ask for the password")
    with_pull: bool = option.boolean(help="Pull the image")

    # Updates
    cpu_period: int = option.integer(help="The CFS period in microseconds")
    cpu_quota: int = option.integer(help="The CPU time of one period in microseconds")
    cpu_share: int = option.integer(help="The CPU weight relative to other containers")
    cpuset_cpus: str = option.string(help="The CPUs to use")
    cpuset_mems: str = option.string(help="The memory nodes to use")
    memory: int = option.integer(help="The memory limit in bytes")
    oom_score_adj: int = option.integer(help="The score for the OOM killer")
    pod_cidr: str = option.string(help="The CIDR for the addresses of pods")

    # crictl config
    get: str = option.string(help="Show the value of one setting")
    list: bool = option.boolean(help="Show all settings")
    set: Texts = option.strings(help="Change settings: key=value,...")
