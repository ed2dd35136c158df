"""Pure: the state of one `podCertificate`, from its first request through each refresh (kubelet/podcertificate)."""

from dataclasses import dataclass
from typing import NamedTuple

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kubelet.volumes import trust_anchors
from kubette.kubelet.volumes.payloads import VolumeError

_ABANDON_AFTER_S = 600.0  # Until then, a missing request may only be late in the cache.
_OVERDUE_AFTER_S = 600.0
_REQUEST_PAUSE_S = 60.0  # A signer whose clock is behind issues certificates that are due at once.


class Pending(NamedTuple):
    request_key: str
    private_key: str
    created_at: float


class Issued(NamedTuple):
    private_key: str
    chain: str
    refresh_at: float
    expires_at: float


@dataclass(slots=True)
class Credential:
    """The state of one pod certificate.

    An issued certificate stays in use while its successor is pending. A signer's refusal is final.
    """

    source: k8s.PodCertificateProjection
    pending: Pending | None = None
    issued: Issued | None = None
    refusal: k8s.Condition | None = None
    reported_state: str = ""

    def observe(self, request: k8s.PodCertificateRequest | None, now: float) -> None:
        """Take the signer's response from the pending request, which is None if the cache does not have it."""
        assert self.pending is not None
        if request is None:
            if now > self.pending.created_at + _ABANDON_AFTER_S:
                self.pending = None
        elif meta.is_condition_true(request, "Issued"):
            status = request["status"]
            self.issued = Issued(
                self.pending.private_key,
                "".join(trust_anchors.certificates_in(status["certificateChain"])),
                max(timestamps.parse_time(status["beginRefreshAt"]), self.pending.created_at + _REQUEST_PAUSE_S),
                timestamps.parse_time(status["notAfter"]),
            )
            self.pending = None
        else:
            for condition in request.get("status", {}).get("conditions") or ():
                if condition["type"] in ("Denied", "Failed"):
                    self.refusal = condition

    def needs_request(self, now: float) -> bool:
        if self.pending or self.refusal:
            return False
        return self.issued is None or now >= self.issued.refresh_at

    def state(self, now: float) -> str:
        """Return the label of upstream's metric."""
        if self.refusal:
            return self.refusal["type"].lower()
        if self.issued is None:
            return "not_yet_issued"
        if now > self.issued.expires_at:
            return "expired"
        return "overdue_for_refresh" if now > self.issued.refresh_at + _OVERDUE_AFTER_S else "fresh"

    def warning(self, now: float) -> tuple[str, str] | None:
        """Return the reason and the message of the event for the present state, if it has one."""
        state = self.state(now)
        if self.refusal and self.pending:
            outcome = "was denied" if state == "denied" else "failed"
            cause = _cause(self.refusal, ", ")
            return self.refusal["type"], f"PodCertificateRequest {self.pending.request_key} {outcome}, {cause}"
        if state == "expired":
            return "CertificateExpired", "PodCertificate expired"
        if state == "overdue_for_refresh":
            return "CertificateOverdueForRefresh", "PodCertificate refresh overdue"
        return None

    def files(self) -> dict[str, str]:
        """Return the contents of the source's files by path. Raises VolumeError."""
        if self.refusal:
            outcome = self.refusal["type"].lower()
            raise VolumeError(f"PodCertificateRequest was permanently {outcome}: {_cause(self.refusal, ' ')}")
        if self.issued is None:
            raise VolumeError("credential bundle is not issued yet")
        contents = {
            self.source.get("credentialBundlePath"): self.issued.private_key + self.issued.chain,
            self.source.get("keyPath"): self.issued.private_key,
            self.source.get("certificateChainPath"): self.issued.chain,
        }
        return {path: content for path, content in contents.items() if path}


def _cause(refusal: k8s.Condition, separator: str) -> str:
    return f'reason="{refusal.get("reason", "")}"{separator}message="{refusal.get("message", "")}"'
