"""Pure: the health of the control plane's components, which is asked for anew at each request and never stored."""

from kubette.apimachinery import k8s
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy


class ComponentStatusStrategy(Strategy[k8s.ComponentStatus]):
    printer_columns = cells.columns("Name", "Status", "Message", "Error")

    def cells(self, obj: k8s.ComponentStatus, now: float) -> list[object]:
        healthy = next((one for one in obj.get("conditions") or [] if one.get("type") == "Healthy"), None)
        if healthy is None:
            return [cells.name(obj), "Unknown", "", ""]
        state = "Healthy" if healthy.get("status") == "True" else "Unhealthy"
        return [cells.name(obj), state, healthy.get("message") or "", healthy.get("error") or ""]
