"""The commands of crictl: their functions, flags and descriptions."""

from collections.abc import Callable

from kubette.runtime.crictl import container_logs, images, inspection, lifecycle, listing, sessions, statistics
from kubette.runtime.crictl.client import Client
from kubette.runtime.crictl_options import Options

_FORMAT = "output,o template"
_POD_FILTERS = "label last,n latest,l name namespace state,s"
_CONTAINER_FILTERS = f"{_POD_FILTERS} all,a image pod,p"
_PULL = "auth creds pull-timeout,pt"
_CREATE = f"{_PULL} username cancel-timeout,T no-pull with-pull"
_STREAM = "transport,r tls-ca tls-cert tls-key tls-sni,tls-server-name"

# Command: its function, and its flags. A flag's other names follow it after commas.
COMMANDS: dict[str, tuple[Callable[[Client, Options], str], str]] = {
    "attach": (sessions.attach, f"stdin,i tty,t {_STREAM}"),
    "checkpoint": (lifecycle.checkpoint, "export,e"),
    "create": (lifecycle.create, _CREATE),
    "events": (inspection.events, _FORMAT),
    "exec": (
        sessions.execute,
        "ignore-errors,e image interactive,i label last,n latest,l name parallel,x pod,p quiet,q state sync,s timeout "
        f"tty,t {_STREAM}",
    ),
    "imagefsinfo": (inspection.imagefsinfo, _FORMAT),
    "images": (listing.images, "digests filter,f no-trunc output,o pinned quiet,q verbose,v"),
    "info": (inspection.info, f"{_FORMAT} quiet,q"),
    "inspect": (inspection.inspect, f"{_CONTAINER_FILTERS} {_FORMAT} quiet,q"),
    "inspecti": (inspection.inspecti, f"filter,f name {_FORMAT} quiet,q"),
    "inspectp": (inspection.inspectp, f"{_POD_FILTERS} {_FORMAT} quiet,q"),
    "logs": (container_logs.logs, "follow,f limit-bytes previous,p reopen,r since stream,s tail timestamps,t"),
    "metricdescs": (statistics.metricdescs, "output,o"),
    "metricsp": (statistics.metricsp, "output,o watch,w"),
    "pods": (listing.pods, f"{_POD_FILTERS} id no-trunc output,o quiet,q verbose,v"),
    "port-forward": (sessions.port_forward, _STREAM),
    "ps": (listing.ps, f"{_CONTAINER_FILTERS} id no-trunc output,o quiet,q resolve-image-path,r verbose,v"),
    "pull": (images.pull, f"{_PULL} annotation,a pod-config username,u"),
    "rm": (lifecycle.rm, "all,a force,f keep-logs,k"),
    "rmi": (images.rmi, "all,a prune,q"),
    "rmp": (lifecycle.rmp, "all,a force,f"),
    "run": (lifecycle.run, f"{_CREATE} runtime,r"),
    "runp": (lifecycle.runp, "cancel-timeout,T runtime,r"),
    "runtime-config": (inspection.runtime_config, ""),
    "start": (lifecycle.start, ""),
    "stats": (statistics.stats, "all,a id label output,o pod,p seconds,s watch,w"),
    "statsp": (statistics.statsp, "id label output,o seconds,s watch,w"),
    "stop": (lifecycle.stop, "all,a timeout,t"),
    "stopp": (lifecycle.stopp, ""),
    "update": (lifecycle.update, "cpu-period cpu-quota cpu-share cpuset-cpus cpuset-mems memory oom-score-adj"),
    "update-runtime-config": (lifecycle.update_runtime_config, "pod-cidr,p"),
    "version": (inspection.version, "output,o"),
}
# With more arguments than these, a command only prints its help.
ARGUMENTS_MAX = {
    **dict.fromkeys(("events", "info", "metricdescs", "metricsp", "ps", "update-runtime-config", "version"), 0),
    **dict.fromkeys(("attach", "images", "stats", "statsp"), 1),
}
# These commands need no runtime.
LOCAL_FLAGS = {"completion": "", "config": "get list set"}
ALIASES = {"event": "events", "h": "help", "image": "images", "img": "images", "p": "pods"}

# Command: its arguments, and what it does.
DESCRIPTIONS = {
    "attach": ("CONTAINER-ID", "Connect your terminal to a container's main process"),
    "checkpoint": ("CONTAINER-ID...", "Checkpoint containers (not supported)"),
    "completion": ("bash|zsh|fish", "Print a script for shell completion"),
    "config": ("[KEY VALUE]", "Get, set and list the settings of crictl"),
    "create": ("POD CONTAINER-CONFIG POD-CONFIG", "Create a container in a pod"),
    "events": ("", "Stream the events of containers"),
    "exec": (
        "[CONTAINER-ID] COMMAND [ARG...]",
        "Start a command inside a container, even while the API server is down",
    ),
    "imagefsinfo": ("", "Show the usage of the image filesystem"),
    "images": ("[REPOSITORY[:TAG]]", "Show which images this node has"),
    "info": ("", "Show the status of the runtime"),
    "inspect": ("[CONTAINER-ID...]", "Show the status of containers"),
    "inspecti": ("[IMAGE...]", "Show the status of images"),
    "inspectp": ("[POD-ID...]", "Show the status of pods"),
    "logs": ("CONTAINER-ID", "Show the log of a container"),
    "metricdescs": ("", "List the metrics that the runtime offers"),
    "metricsp": ("", "List the metrics of pods"),
    "pods": ("", "Show the sandboxes of this node's pods"),
    "port-forward": ("POD-ID [LOCAL_PORT:]REMOTE_PORT", "Forward a local port to a pod"),
    "ps": ("", "Show the running containers; add -a to find those that have crashed"),
    "pull": ("NAME[:TAG|@DIGEST]", "Download an image to this node"),
    "rm": ("CONTAINER-ID...", "Remove containers"),
    "rmi": ("IMAGE...", "Remove images, with all their tags"),
    "rmp": ("POD-ID...", "Remove pods"),
    "run": ("CONTAINER-CONFIG POD-CONFIG", "Run a container in a new pod"),
    "runp": ("POD-CONFIG", "Start a sandbox from a file, without any container yet"),
    "runtime-config": ("", "Show the cgroup driver of the runtime"),
    "start": ("CONTAINER-ID...", "Start created containers"),
    "stats": ("[ID]", "Show the resource usage of containers"),
    "statsp": ("[ID]", "Show the resource usage of pods"),
    "stop": ("CONTAINER-ID...", "Stop running containers"),
    "stopp": ("POD-ID...", "Stop running pods"),
    "update": ("CONTAINER-ID...", "Change the resources of running containers"),
    "update-runtime-config": ("", "Give the runtime a pod CIDR"),
    "version": ("", "Show the version of the runtime"),
}
