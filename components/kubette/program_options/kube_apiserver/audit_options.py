"""The --audit-* flags, and their checks."""

from dataclasses import dataclass

from kubette.component_base import version
from kubette.component_base.cli import flags, option

BATCH = "batch"
BLOCKING = "blocking"
BLOCKING_STRICT = "blocking-strict"
MODES = (BATCH, BLOCKING, BLOCKING_STRICT)
FORMATS = ("legacy", "json")
API_VERSION = "audit.k8s.io/v1"
# From this release on, old logs are removed by default, and --audit-log-maxsize=0 turns rotation off.
LIMITED_LOGS_SINCE = 36

_MODE = (
    "With 'batch', events are queued and written later. With 'blocking', a request waits for its events. With "
    "'blocking-strict', it also fails if its first event cannot be written."
)
_BUFFER_SIZE = "How many events may wait in batch mode. Further events are dropped."
_MAX_SIZE = "The largest number of events in one batch."
_MAX_WAIT = "How long a batch that is not full waits for more events."
_THROTTLE = "Whether the rate of batches is limited."
_THROTTLE_BURST = "How many batches may be sent at once after a pause."
_THROTTLE_QPS = "The average number of batches that may be sent in a second."
_TRUNCATE = "Whether events and batches are limited in size."
_TRUNCATE_BATCH = "The largest batch in bytes. A larger one is split."
_TRUNCATE_EVENT = "The largest event in bytes. A larger one loses its request and response, or else is dropped."
_VERSION = "The API group and version of the events."


def _log_limit(newer_default: int, help: str) -> int:
    """Declare a limit whose default was 0 in older releases."""

    def add(flag_set: flags.FlagSet, name: str) -> None:
        is_newer = version.minor() >= LIMITED_LOGS_SINCE
        flag_set.int(name, newer_default if is_newer else 0, help)

    declared: int = option.added_by(add)
    return declared


class AuditOptions(flags.Options):
    """A part of kube-apiserver's command line."""

    audit_policy_file: str = option.string(
        "",
        "A file with a Policy, whose rules say which requests are audited and in how much detail. Without it, none "
        "are.",
    )

    audit_log_batch_buffer_size: int = option.integer(10_000, _BUFFER_SIZE)
    audit_log_batch_max_size: int = option.integer(1, _MAX_SIZE)
    audit_log_batch_max_wait: float = option.duration(0, _MAX_WAIT)
    audit_log_batch_throttle_burst: int = option.integer(0, _THROTTLE_BURST)
    audit_log_batch_throttle_enable: bool = option.boolean(False, _THROTTLE)
    audit_log_batch_throttle_qps: float = option.number(0, _THROTTLE_QPS)
    audit_log_compress: bool = option.boolean(False, "Whether rotated log files are compressed with gzip.")
    audit_log_format: str = option.string("json", 'Write each event as a "json" object, or as a short "legacy" line.')
    audit_log_maxage: int = _log_limit(366, "How many days old audit log files are kept. 0 keeps them for ever.")
    audit_log_maxbackup: int = _log_limit(100, "How many old audit log files are kept. 0 keeps all of them.")
    audit_log_maxsize: int = _log_limit(100, "The size in megabytes at which the audit log file is rotated.")
    audit_log_mode: str = option.string(BLOCKING, _MODE)
    audit_log_path: str = option.string(
        "",
        "The file that receives the audit events, or '-' for standard output. In a static pod, put it on a hostPath "
        "volume.",
    )
    audit_log_truncate_enabled: bool = option.boolean(False, _TRUNCATE)
    audit_log_truncate_max_batch_size: int = option.integer(10 << 20, _TRUNCATE_BATCH)
    audit_log_truncate_max_event_size: int = option.integer(100 << 10, _TRUNCATE_EVENT)
    audit_log_version: str = option.string(API_VERSION, _VERSION)

    audit_webhook_batch_buffer_size: int = option.integer(10_000, _BUFFER_SIZE)
    audit_webhook_batch_max_size: int = option.integer(400, _MAX_SIZE)
    audit_webhook_batch_max_wait: float = option.duration(30, _MAX_WAIT)
    audit_webhook_batch_throttle_burst: int = option.integer(15, _THROTTLE_BURST)
    audit_webhook_batch_throttle_enable: bool = option.boolean(True, _THROTTLE)
    audit_webhook_batch_throttle_qps: float = option.number(10, _THROTTLE_QPS)
    audit_webhook_config_file: str = option.string("", "File in kubeconfig format that names the audit webhook.")
    audit_webhook_initial_backoff: float = option.duration(10, "How long to wait before a failed request is repeated.")
    audit_webhook_mode: str = option.string(BATCH, _MODE)
    audit_webhook_truncate_enabled: bool = option.boolean(False, _TRUNCATE)
    audit_webhook_truncate_max_batch_size: int = option.integer(10 << 20, _TRUNCATE_BATCH)
    audit_webhook_truncate_max_event_size: int = option.integer(100 << 10, _TRUNCATE_EVENT)
    audit_webhook_version: str = option.string(API_VERSION, _VERSION)


@dataclass(frozen=True, slots=True)
class Delivery:
    """The flags that the log and the webhook both have."""

    plugin: str
    mode: str
    buffer_size: int
    batch_size: int = 1
    batch_wait_s: float = 0.0
    is_throttled: bool = False
    throttle_qps: float = 0.0
    throttle_burst: int = 0
    truncates: bool = False
    batch_bytes_max: int = 0
    event_bytes_max: int = 0
    api_version: str = API_VERSION


def delivery(options: AuditOptions, plugin: str) -> Delivery:
    """Return the settings of the plugin `log` or `webhook`."""
    prefix = f"audit_{plugin}"
    return Delivery(
        plugin=plugin,
        mode=getattr(options, f"{prefix}_mode"),
        buffer_size=getattr(options, f"{prefix}_batch_buffer_size"),
        batch_size=getattr(options, f"{prefix}_batch_max_size"),
        batch_wait_s=getattr(options, f"{prefix}_batch_max_wait"),
        is_throttled=getattr(options, f"{prefix}_batch_throttle_enable"),
        throttle_qps=getattr(options, f"{prefix}_batch_throttle_qps"),
        throttle_burst=getattr(options, f"{prefix}_batch_throttle_burst"),
        truncates=getattr(options, f"{prefix}_truncate_enabled"),
        batch_bytes_max=getattr(options, f"{prefix}_truncate_max_batch_size"),
        event_bytes_max=getattr(options, f"{prefix}_truncate_max_event_size"),
        api_version=getattr(options, f"{prefix}_version"),
    )


def check(options: AuditOptions) -> list[str]:
    """Return what is wrong with the flags, in upstream's words. Those of a plugin count only if it is in use."""
    faults = []
    if options.audit_log_path:
        faults += _check_delivery(delivery(options, "log"))
        faults += _check_log(options)
    if options.audit_webhook_config_file:
        faults += _check_delivery(delivery(options, "webhook"))
    return faults


def _check_log(options: AuditOptions) -> list[str]:
    faults = []
    if options.audit_log_format not in FORMATS:
        faults.append(f'invalid audit log format {options.audit_log_format}, allowed formats are "{",".join(FORMATS)}"')
    for name in ("maxage", "maxbackup", "maxsize"):
        value = getattr(options, f"audit_log_{name}")
        if value < 0:
            faults.append(f"--audit-log-{name} {value} can't be a negative number")
    return faults


def _check_delivery(given: Delivery) -> list[str]:
    faults = []
    if given.mode not in MODES:
        faults.append(f'invalid audit {given.plugin} mode {given.mode}, allowed modes are "{",".join(MODES)}"')
    elif given.mode == BATCH:
        faults += _check_batches(given)[:1]
    if given.event_bytes_max <= 0:
        faults.append(
            f"invalid audit truncate {given.plugin} max event size {given.event_bytes_max}, must be a positive number"
        )
    elif given.batch_bytes_max < given.event_bytes_max:
        faults.append(
            f"invalid audit truncate {given.plugin} max batch size {given.batch_bytes_max}, must be greater than max "
            f"event size ({given.event_bytes_max})"
        )
    if given.api_version != API_VERSION:
        faults.append(f'invalid group version, allowed versions are ["{API_VERSION}"]')
    return faults


def _check_batches(given: Delivery) -> list[str]:
    numbers: dict[str, float] = {"buffer size": given.buffer_size, "max batch size": given.batch_size}
    if given.is_throttled:
        numbers |= {"throttle QPS": given.throttle_qps, "throttle burst": given.throttle_burst}
    return [
        f"invalid audit batch {given.plugin} {name} {value:g}, must be a positive number"
        for name, value in numbers.items()
        if value <= 0
    ]
