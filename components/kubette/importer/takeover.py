"""Takes over the original's feature gates and admission settings, and names those that a copy cannot have.

The settings come from a file that anybody may have written. So only known names go into a flag, and nothing is taken
that would make the API server dial somebody, or refuse to start.
"""

import posixpath
import re
from collections import defaultdict
from collections.abc import Callable, Iterator

from kubette.apimachinery import validation
from kubette.apimachinery.schema import Schema
from kubette.component_base import feature_gates
from kubette.component_base.run import StartupError
from kubette.importer import original_flags
from kubette.importer.survey import Survey
from kubette.kube_apiserver.admission import configuration, resource_quota
from kubette.kube_apiserver.admission.pod_security import plugin as pod_security
from kubette.program_options.definitions.definition import Definition
from kubette.program_options.kube_apiserver import admission_names
from kubette.stdx.mappings import get_dotted

_COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
_ENABLE = "enable-admission-plugins"
_DISABLE = "disable-admission-plugins"
_FILE = "admission-control-config-file"
_TOLERATIONS = ("default-not-ready-toleration-seconds", "default-unreachable-toleration-seconds")
_NEVER_TAKEN = ("admission-control", "emulated-version", "runtime-config")
# These would refuse the events in which a copy keeps its caveats, or ask a server of the original.
_NEVER_ENABLED = ("AlwaysDeny", "EventRateLimit", "ImagePolicyWebhook")
_TEXT = configuration.TEXT
_TOLERATION = Schema("object", properties=dict.fromkeys(("key", "operator", "value", "effect"), _TEXT))
_TOLERATION_LISTS = dict.fromkeys(("default", "whitelist"), Schema("array", items=_TOLERATION))


def _check_node_selectors(document: object) -> None:
    selectors = get_dotted(document, "podNodeSelectorPluginConfig")
    if not isinstance(selectors, dict) or not all(isinstance(one, str) for one in selectors.values()):
        raise StartupError("the selectors are not strings")


def _check_tolerations(document: object) -> None:
    validation.conform(validation.copy(document), Schema("object", properties=_TOLERATION_LISTS))


# Each raises an error for a document that its plugin cannot use.
_CHECKS: dict[str, Callable[[object], object]] = {
    "PodNodeSelector": _check_node_selectors,
    "PodSecurity": pod_security.configure,
    "PodTolerationRestriction": _check_tolerations,
    "ResourceQuota": resource_quota.limited_resources,
}


class Takeover:
    """What a copy takes over. `taken` and `dropped` name the settings for the user."""

    def __init__(self, survey: Survey) -> None:
        self._survey = survey
        self._release = survey.contents.release
        self.flags: dict[str, dict[str, str]] = defaultdict(dict)  # by component
        self.admission: dict[str, object] = {}  # the plugins' configurations, by their names
        self.taken: list[str] = []
        self.dropped: list[str] = []
        definitions = {component: original_flags.of(survey, component) for component in _COMPONENTS}
        server = definitions["kube-apiserver"]
        self.is_shown = bool(server)
        for component, definition in definitions.items():
            self._take_gates(component, definition.flag("feature-gates"))
        self._take_plugins(server)
        self._take_tolerations(server)
        if server.flag(_FILE):
            self._take_configuration(server)
        self.dropped += [f"--{name}={server.flag(name)}" for name in _NEVER_TAKEN if server.flag(name)]

    def _take_gates(self, component: str, text: str) -> None:
        try:
            wanted = feature_gates.parse(text)
        except ValueError:
            self.dropped.append(f"--feature-gates={text}")
            return
        usable = _usable_gates(component, str(self._release), wanted)
        pairs = {name: f"{name}={str(is_on).lower()}" for name, is_on in wanted.items()}
        if usable:
            self.flags[component]["feature-gates"] = ",".join(pairs[name] for name in usable)
        for name, pair in pairs.items():
            (self.taken if name in usable else self.dropped).append(f"the feature gate {pair}")

    def _take_plugins(self, server: Definition) -> None:
        if not server.flag(_ENABLE) and not server.flag(_DISABLE):
            return
        known = {*admission_names.IMPLEMENTED, *admission_names.IDLE}
        usable = {name for name in known if admission_names.is_in_release(name, self._release.minor)}
        # Both flags are always set, because the copy's unit enables plugins that the original may have disabled.
        for flag, state, unfit in ((_ENABLE, "on", _NEVER_ENABLED), (_DISABLE, "off", ())):
            names = list(dict.fromkeys(filter(None, server.flag(flag).split(","))))
            kept = [name for name in names if name in usable and name not in unfit]
            usable.difference_update(kept)
            self.flags["kube-apiserver"][flag] = ",".join(kept)
            for name in names:
                (self.taken if name in kept else self.dropped).append(f"the admission plugin {name} ({state})")

    def _take_tolerations(self, server: Definition) -> None:
        for name in filter(server.flag, _TOLERATIONS):
            is_plain = re.fullmatch("0|[1-9][0-9]{0,8}", server.flag(name))
            if is_plain:
                self.flags["kube-apiserver"][name] = server.flag(name)
            (self.taken if is_plain else self.dropped).append(f"--{name}={server.flag(name)}")

    def _take_configuration(self, server: Definition) -> None:
        document = original_flags.document_at(self._survey, server.file(_FILE))
        plugins = get_dotted(document, "plugins")
        if not isinstance(plugins, list):
            self.dropped.append(f"the admission configuration {server.flag(_FILE)}, which the input does not have")
            return
        for name, settings in self._plugin_documents(server, plugins):
            is_usable = _is_usable(name, settings)
            if is_usable:
                self.admission.setdefault(name, settings)
            (self.taken if is_usable else self.dropped).append(f"the admission configuration of {name}")

    def _plugin_documents(self, server: Definition, plugins: list[object]) -> Iterator[tuple[str, object]]:
        for plugin in plugins:
            settings = get_dotted(plugin, "configuration")
            if settings is None and (path := get_dotted(plugin, "path")):
                beside = posixpath.join(posixpath.dirname(server.flag(_FILE)), str(path))
                settings = original_flags.document_at(self._survey, server.host_path(beside))
            yield str(get_dotted(plugin, "name")), settings


def _usable_gates(component: str, release: str, wanted: dict[str, bool]) -> dict[str, bool]:
    """Return the gates with which a component starts. One that is left out may take others with it."""
    refused = set(feature_gates.problems(component, release, wanted))
    if not refused and (unmet := feature_gates.unmet_dependencies(release, wanted)):
        refused = wanted.keys() & re.findall(r"\w+", " ".join(unmet)) or set(wanted)
    if not refused:
        return wanted
    return _usable_gates(component, release, {name: wanted[name] for name in wanted if name not in refused})


def _is_usable(plugin: str, document: object) -> bool:
    if plugin not in _CHECKS or not isinstance(document, dict):
        return False
    try:
        _CHECKS[plugin](document)
    except (StartupError, validation.DecodeError):
        return False
    return True
