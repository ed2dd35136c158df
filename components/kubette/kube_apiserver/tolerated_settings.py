"""Gives a caveat for the values and files with which upstream's server of this release does not start.

Earlier kubettes accepted them in every release, and a cluster that has one must still start.
"""

from collections.abc import Iterator

from kubette.api import caveats
from kubette.component_base import logs
from kubette.component_base.crypto.go_x509 import certificates
from kubette.kube_apiserver import admission_plugins, caveat_events
from kubette.kube_apiserver.admission import configuration
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.kinds.core.endpoints import endpoint_ip
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx import input_files

log = logs.logger(__name__)

_SEPARATE_CAS_SINCE_MINOR = 35
_NO_ALPHA_WEBHOOK_DOCUMENT_SINCE_MINOR = 36
_CHECKED_ADDRESS_SINCE_MINOR = 37


def find(options: Options, minor: int) -> list[str]:
    """Return each such setting, as the end of the sentence "The real server does not start with …"."""
    return [*_of_flags(options, minor), *_of_admission(options, minor)]


async def report(core: Core, settings: list[str]) -> None:
    for setting in settings:
        log.warning("Accepted a setting with which upstream's server does not start", setting=setting)
    if settings:
        message = f"The real kube-apiserver {core.release} does not start with {', or with '.join(settings)}"
        await caveat_events.record(core, "settings", caveats.Reason.REMOVED_SETTING, message)


def _of_flags(options: Options, minor: int) -> Iterator[str]:
    if minor >= _SEPARATE_CAS_SINCE_MINOR and not options.requestheader_allowed_names:
        shared = _certificates_in(options.client_ca_file) & _certificates_in(options.requestheader_client_ca_file)
        if shared:
            yield (
                "one CA in both --client-ca-file and --requestheader-client-ca-file, unless "
                "--requestheader-allowed-names is set"
            )
    publishes_address = bool(options.advertise_address) and options.endpoint_reconciler_type != "none"
    if minor >= _CHECKED_ADDRESS_SINCE_MINOR and publishes_address and endpoint_ip(options.advertise_address, ""):
        yield f"--advertise-address={options.advertise_address}, which cannot be an endpoint of a Service"


def _of_admission(options: Options, minor: int) -> Iterator[str]:
    for name in (*options.enable_admission_plugins, *options.disable_admission_plugins, *options.admission_control):
        if not admission_plugins.is_in_release(name, minor):
            yield f"the admission plugin {name}"
    if minor >= _NO_ALPHA_WEBHOOK_DOCUMENT_SINCE_MINOR:
        for plugin, document in configuration.read(options.admission_control_config_file).items():
            if isinstance(document, dict) and document.get("kind") == "WebhookAdmission":
                yield f"the kind WebhookAdmission for {plugin}, which WebhookAdmissionConfiguration has replaced"


def _certificates_in(path: str) -> set[bytes]:
    try:
        return set(certificates.encodings_in(input_files.read(path))) if path else set()
    except OSError:
        return set()  # The authenticator reports that.
