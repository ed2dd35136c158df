"""Pure: the line that upstream's nestedpendingoperations logs for a volume that cannot be mounted."""

import re
from datetime import UTC, datetime

from kubette.apimachinery import k8s
from kubette.component_base.cli.flags import format_duration

# These volumes belong to one pod, and their unique names are made of the plugin's name, the pod's UID and their own.
_PLUGINS = {
    "hostPath": "host-path",
    "configMap": "configmap",
    "secret": "secret",
    "projected": "projected",
    "downwardAPI": "downward-api",
    "emptyDir": "empty-dir",
}


def of_event(pod: k8s.Pod, event: str, now: float, retry_s: float) -> str:
    """Return the line for the text of a FailedMount event. For other kinds of volume, that is the text itself."""
    parts = re.fullmatch(r'(.*? for volume "(.*?)") : (.*)', event, re.DOTALL)
    volumes = pod["spec"].get("volumes") or ()
    volume = next((each for each in volumes if parts and each["name"] == parts[2]), None)
    plugin = next((name for field, name in _PLUGINS.items() if volume and field in volume), "")
    if not (parts and plugin):
        return event
    uid = pod["metadata"]["uid"]
    unique = f"kubernetes.io/{plugin}/{uid}-{parts[2]}"
    until = datetime.fromtimestamp(now + retry_s, UTC).strftime("%Y-%m-%d %H:%M:%S.%f +0000 UTC")
    return (
        f'Operation for "{{volumeName:{unique} podName:{uid} nodeName:}}" failed. '
        f"No retries permitted until {until} (durationBeforeRetry {format_duration(retry_s)}). "
        f'Error: {parts[1]} (UniqueName: "{unique}") pod "{pod["metadata"]["name"]}" (UID: "{uid}") : {parts[3]}'
    )
