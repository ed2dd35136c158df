"""Sets up the host's apt on a machine, so that it gets Kubernetes' packages from `apt_method`."""

import base64
import contextlib
import os
from pathlib import Path

from kubette.machines.packages import new_machine, repository, repository_files
from kubette.oci import layers
from kubette.stdx import files, input_files

_METHOD = "kubette-apt-method"
_HOOK = "kubette-apt-hook"
_CONFIGURATION = f"""// kubette serves pkgs.k8s.io itself. Its method passes all other requests to apt's own methods.
Dir::Bin::Methods::http "/usr/bin/{_METHOD}";
Dir::Bin::Methods::https "/usr/bin/{_METHOD}";
Dir::Bin::Methods::gpgv "/usr/bin/{_METHOD}";
Dir::Bin::Methods::sqv "/usr/bin/{_METHOD}";
AptCli::Hooks::Install:: "/usr/bin/{_HOOK}";
// A mere query would write these caches, and a rollback would then have to reboot the machine.
Dir::Cache::pkgcache "";
Dir::Cache::srcpkgcache "";
// Otherwise apt would swallow the next commands when you paste several lines of a guide.
DPkg::Use-Pty "false";
DPkg::FlushSTDIN "false";
"""
_WITHOUT_SANDBOX = """// This cluster has no subordinate IDs, so apt can use neither the user _apt nor the group adm.
APT::Sandbox::User "root";
Dir::Log::Terminal "";
"""
# apt calls its JSON hooks several times for each installation, so this one does not start Python.
_HOOK_SCRIPT = f"""#!/bin/bash
exec <&"$APT_HOOK_SOCKET"
read -r _
printf '{{"jsonrpc":"2.0","id":0,"result":{{"version":"0.1"}}}}\\n\\n' >&"$APT_HOOK_SOCKET"
case $(cat) in
  *install.fail*'"unknown-packages":["'* | *install.fail*'"python3-apt"'*) echo "{repository.ONLY_KUBERNETES}" >&2 ;;
esac
"""
# gpg and apt-key add a key only to a valid keyring. This public key, "kubette placeholder", has signed no file.
_PLACEHOLDER_KEY = base64.b64decode(
    "mDMEZZIAgBYJKwYBBAHaRw8BAQdA32o7frXlxCb2w/g8dSmrgMaRgHHDGQYYeApXuVWF2X+0E2t1YmV0dGUgcGxhY2Vob2xkZXKIkAQTFggA"
    "OBYhBJ8ay4iBOeeO0dZZj8kSPaFaGpO3BQJlkgCAAhsBBQsJCAcCBhUKCQgLAgQWAgMBAh4BAheAAAoJEMkSPaFaGpO3x70A/02subdcNNyZ"
    "LcvOJey+JtCYDI34/UaaBA/rvj3/A0C1AP4h+KNmNZ7Rxe2lIYOdCJE7gHPzZVeiLbqZGrI4ZMmiAQ=="
)
SCRIPTS = {
    _METHOD: "#!/bin/sh\nexec /usr/bin/kubette-python -I -m kubette.machines.packages.apt_method\n",
    _HOOK: _HOOK_SCRIPT,
}


def is_on_host() -> bool:
    """Return whether apt manages the host. Other distributions also offer it, as a tool for building packages."""
    return os.path.exists("/usr/bin/apt-get") and os.path.exists("/var/lib/dpkg/info/apt.list")


def configuration() -> dict[str, tuple[str, int]]:
    """Return the text and the mode of each file, by its path below the machine's root."""
    texts = {"50kubette": _CONFIGURATION}
    if Path("/proc/self/uid_map").read_text().split()[2::3] == ["1"]:
        texts["50kubette-sandbox"] = _WITHOUT_SANDBOX
    return {f"etc/apt/apt.conf.d/{name}": (text, 0o644) for name, text in texts.items()}


def complete_files(root: Path, architecture: str) -> None:
    """Make the files of `new_machine` and of our own apt fit for the real one. The machine is off."""
    with contextlib.suppress(OSError):  # The user may have done anything to them, and apt will then say so.
        _complete_lists(Path(layers.inside(str(root), "var/lib/apt/lists")), architecture)
        keyring = Path(layers.inside(str(root), new_machine.KEYRING))
        if keyring.is_file() and input_files.read(keyring) == new_machine.KEYRING_TEXT.encode():
            files.write_atomic(keyring, _PLACEHOLDER_KEY)


def _complete_lists(directory: Path, architecture: str) -> None:
    """Add checksums and InRelease to the lists that lack them, so that apt can install before its first update."""
    for index in directory.glob("*_Packages"):
        release = index.with_name(index.name.removesuffix("Packages") + "InRelease")
        source = repository.source_of_list(index.name)
        if source is None or os.path.lexists(release):
            continue
        if served := repository_files.build(source, architecture):
            files.write_atomic(index, served["Packages"])
            files.write_atomic(release, served["InRelease"])
