"""Provides the output, the common flags and the main loop that kubeadm's commands share."""

import asyncio
import datetime
import functools
import json
import os
import sys
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import replace
from typing import TypeVar

from kubette.api import changes, releases
from kubette.api.releases import Release
from kubette.component_base import logs, version
from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import Flag, FlagSet, LateValueError, parse_bool
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.kubeadm.cli import kyaml
from kubette.kubeadm.cli.options import Options
from kubette.kubeadm.configuration import config, documents, feature_gates
from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.host import container_runtime
from kubette.stdx.clock import utc_now

T = TypeVar("T")

log = logs.logger(__name__)


CRI_SOCKET = (
    "Where the container runtime listens, such as unix:///run/containerd/containerd.sock. You rarely need to say."
)
IGNORED = "Go on although these checks fail. Take their names from the [ERROR NAME] lines, or say 'all'."


# Most of kubeadm's commands take no arguments.
command = functools.partial(Command, args_max=0)


def say(line: str) -> None:
    print(line, flush=True)


def run(work: Coroutine[object, None, T]) -> T:
    return asyncio.run(work)


def confirm(prefix: str) -> None:
    """Ask the user whether to proceed, and raise ConfigError unless the answer is yes."""
    print(f"[{prefix}] Are you sure you want to proceed? [y/N]: ", end="", flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise ConfigError("won't proceed; the user didn't answer (Y|y) in order to continue")


def now() -> datetime.datetime:
    return utc_now()


def global_flags(flag_set: FlagSet) -> None:
    """Declare the flags that every command has."""
    flag_set.int("v", 0, "How much to log. 0 logs the essentials, and 4 or more helps with debugging.", shorthand="v")
    flag_set.flags["v"].kind = "Level"
    flag_set.string(
        "rootfs",
        "",
        "Treat this directory as /. It is for running kubeadm in a container that has the node's files mounted there.",
    )
    flag_set.undeclared = _klog_flags


def _klog_flags() -> list[Flag]:
    from kubette.component_base.upstream import known_flags

    (vmodule,) = [flag for flag in known_flags.stand_ins("kubelet") if flag.name == "vmodule"]
    return [replace(vmodule, default="", is_hidden=True)]


def apply_global_flags(options: Options) -> None:
    """Set up the log and the root directory, and report deprecated flags."""
    logs.set_verbosity(options.v)
    for warning in options.warnings:
        print(warning, file=sys.stderr)
    for notice in options.notices:
        log.warning(notice.message, setting=notice.setting, reason=notice.reason)
    if options.rootfs:
        from kubette.kubeadm.host import rootfs

        rootfs.enter(options.rootfs)


def default_socket(options: Options) -> str:
    """Return the socket of this machine's runtime. A phase that needs none does not look. Raises ConfigError."""
    return container_runtime.detect_socket() if "cri-socket" in options.offered else config.CRI_SOCKET


def ignored_checks(flags: Sequence[str], configured: Sequence[str] | None) -> frozenset[str]:
    """Combine --ignore-preflight-errors with `ignorePreflightErrors`. Raises ConfigError."""
    found = frozenset(check.lower() for check in (*flags, *(configured or ())))
    if "all" in found and len(found) > 1:
        shown = ",".join(sorted(found))
        raise ConfigError(
            f"ignore-preflight-errors: Invalid value: \"{shown}\": don't specify individual checks if 'all' is used"
        )
    return found


def admin_flags(flag_set: FlagSet) -> None:
    flag_set.string(
        "kubeconfig", f"{config.KUBERNETES_DIR}/admin.conf", "The kubeconfig with which kubeadm reaches the API server."
    )


def config_flag(flag_set: FlagSet) -> None:
    flag_set.string(
        "config", "", "Read the settings from this YAML file. 'kubeadm config print' gives you one to start from."
    )


def dry_run_flag(flag_set: FlagSet) -> None:
    flag_set.bool(
        "dry-run", False, "Rehearse the command: report each step, and leave the node and the cluster as they are."
    )


def skip_phases_flag(flag_set: FlagSet) -> None:
    flag_set.strings("skip-phases", (), "Leave out these steps, by their names in the list above.")


def feature_gates_flag(flag_set: FlagSet) -> None:
    minor = version.major_minor()[1]

    def parse(text: str) -> dict[str, bool]:
        try:
            return feature_gates.parse(text, minor)
        except ValueError as error:
            raise LateValueError(error) from None

    flag_set.custom("feature-gates", {}, parse, feature_gates.explained(minor), kind="string")


def version_flag(flag_set: FlagSet) -> None:
    flag_set.string(
        "kubernetes-version",
        documents.DEFAULT_VERSION,
        "The release of the control plane's images. Name an older one if you want to practise an upgrade.",
    )


def own_release() -> Release:
    return releases.parse(version.git_version())


def chosen_version(text: str) -> str:
    """Return the release that --kubernetes-version means to this kubeadm. Raises ConfigError."""
    own = own_release()
    chosen = documents.resolve_version(text, own)
    newest = documents.resolve_version(text)
    if chosen != newest:
        log.line("I", f"remote version is much newer: {newest}; falling back to: stable-{own.line.removeprefix('v')}")
    return chosen


_TEMPLATES = (
    "go-template",
    "go-template-file",
    "template",
    "templatefile",
    "jsonpath",
    "jsonpath-as-json",
    "jsonpath-file",
)


def forms() -> tuple[str, ...]:
    """Return the formats of -o. KYAML is opt-in in v1.34, opt-out from v1.35 and always there from v1.37."""
    minor = version.major_minor()[1]
    wish = os.environ.get("KUBECTL_KYAML", "").lower()
    is_wanted = wish != "false" if changes.KYAML_BY_DEFAULT.is_in(minor) else wish == "true"
    has_kyaml = changes.KYAML_ALWAYS.is_in(minor) or (changes.KYAML_ON_REQUEST.is_in(minor) and is_wanted)
    return ("text", "json", "yaml", *(["kyaml"] if has_kyaml else []), *_TEMPLATES)


def _only_true(text: str) -> bool:
    if not parse_bool(text):
        raise ValueError("kubette's templates always allow missing keys")
    return True


def output_flag(flag_set: FlagSet) -> None:
    flag_set.string(
        "output", "text", f"How to print the result, for example for a script: {'|'.join(forms())}.", shorthand="o"
    )
    flag_set.bool("allow-missing-template-keys", True, "Let a template ask for missing fields. Only true works here.")
    flag_set.flags["allow-missing-template-keys"].parse = _only_true
    flag_set.bool("show-managed-fields", False, "This changes nothing, because the result has no managedFields.")
    minor = version.major_minor()[1]
    if not changes.EXPERIMENTAL_OUTPUT_IS_GONE.is_in(minor):
        advice = "please use --output instead." if changes.EXPERIMENTAL_OUTPUT_IS_DEPRECATED.is_in(minor) else ""
        flag_set.rename("experimental-output", "output", advice)


def check_output(options: Options) -> None:
    """Raise ConfigError for an unknown format or a broken template, before the command has any effect."""
    formatted({}, options.output)


def output(kind: str, **fields: object) -> dict[str, object]:
    """Return a document of kubeadm's output API."""
    is_old = not changes.OUTPUT_V1ALPHA3.is_in(version.major_minor()[1]) and kind in ("Images", "BootstrapToken")
    return {"kind": kind, "apiVersion": f"output.kubeadm.k8s.io/{'v1alpha2' if is_old else 'v1alpha3'}", **fields}


def print_as(options: Options, text: str, document: Callable[[], dict[str, object]]) -> None:
    """Print the text, or the document if -o names another format. Raises ConfigError."""
    if options.output == "text":
        say(text)
    else:
        show(document(), options.output)


def show(document: dict[str, object], form: str) -> None:
    print(formatted(document, form), end="", flush=True)


def formatted(document: dict[str, object], form: str) -> str:
    """Return a document in a format of -o. Raises ConfigError for an unknown format or a broken template."""
    kind, _, template = form.partition("=")
    if kind not in forms():
        raise ConfigError(
            f'unable to match a printer suitable for the output format "{form}", allowed formats are: '
            f"{','.join(sorted(forms()))}"
        )
    match kind:
        case "text":
            return ""
        case "json":
            return json.dumps(document, indent=4) + "\n"
        case "yaml":
            from kubette.stdx import go_yaml

            return go_yaml.dump(document)
        case "kyaml":
            return kyaml.dump(document)
    from kubette.apimachinery import go_template, jsonpath, jsonpath_syntax

    if not template:
        raise ConfigError("template format specified but no template given")
    text = read_text(template) if kind.endswith("file") else template
    try:
        if kind == "jsonpath-as-json":
            return json.dumps(jsonpath.find(text, document), indent=4) + "\n"
        return jsonpath.render(text, document) if kind.startswith("jsonpath") else go_template.render(text, document)
    except (jsonpath_syntax.JsonPathError, go_template.GoTemplateError) as error:
        raise ConfigError(f"error executing template {json.dumps(text)}: {error}") from None


def read_text(path: str) -> str:
    """Read the file of `--config`. Raises ConfigError."""
    try:
        return config_file.read_text(path)
    except ConfigFileError as error:
        raise ConfigError(
            f'unable to read config from "{path}": {error if error.is_unreadable else error.cause}'
        ) from error
