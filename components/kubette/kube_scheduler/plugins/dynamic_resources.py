"""Pure: DynamicResources, as far as there is anything to decide: no device is allocated here, so a pod that claims one
waits for it.
"""

from typing import Any

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.kube_scheduler.framework import SKIP, Plugin, Snapshot, unresolvable

# What the plugin says when preemption is looked at: it had nothing to give back.
NOTHING_TO_DEALLOCATE = "no new claims to deallocate"


class DynamicResources(Plugin):
    def pre_filter(self, pod: Object, snapshot: Snapshot) -> Any:
        for claim in pod["spec"].get("resourceClaims") or ():
            if claim.get("resourceClaimName"):
                return unresolvable(
                    f'resourceclaim "{claim["resourceClaimName"]}" cannot be allocated: this scheduler '
                    "allocates no devices"
                )
            return unresolvable(f'pod "{meta.key(pod)}": ResourceClaim not created yet')
        return SKIP
