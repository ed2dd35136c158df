"""An API server with the guards of a kubeadm cluster, on loopback, and a client that says what a library would refuse
to say.

The same tests run on ours and on upstream's: what they expect is what that one answers.
"""

import contextlib
import http.client
import json
import socket
import ssl
import urllib.parse
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import apiserver
from harness.kube_api.api_in_process import Answer
from harness.processes.eventually import eventually
from harness.tls import pki
from kubette.apimachinery.objects import Object

SERVERS = ["ours", pytest.param("real", marks=pytest.mark.needs("kube-apiserver"))]
ISSUER = "https://kubernetes.default.svc.cluster.local"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
CORE = "/api/v1/namespaces/default"
MERGE = "application/merge-patch+json"
TIMEOUT_S = 60.0


def acting_as(user: str, *groups: str) -> list[tuple[str, str]]:
    return [("Impersonate-User", user), *(("Impersonate-Group", group) for group in groups)]


class Guarded:
    """`clients`, `proxies` are the CAs that it trusts."""

    def __init__(self, server: apiserver.Server, clients: pki.Authority, proxies: pki.Authority, is_real: bool) -> None:
        self.server, self.clients, self.proxies, self.is_real = server, clients, proxies, is_real
        self.port = urllib.parse.urlsplit(server.url).port or 0
        self._refusals: list[str] = []
        self._log_length = 0

    def __call__(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        token: str = apiserver.TOKEN,
        certificate: pki.Issued | None = None,
        headers: Sequence[tuple[str, str]] = (),
        content_type: str = "application/json",
    ) -> Answer:
        """One request on a connection of its own; the path goes as it is written."""
        data = body if isinstance(body, bytes) or body is None else json.dumps(body).encode()
        with contextlib.closing(
            http.client.HTTPSConnection("127.0.0.1", self.port, context=_context(certificate), timeout=TIMEOUT_S)
        ) as connection:
            connection.putrequest(method, path)
            described = [("Content-Type", content_type), ("Content-Length", str(len(data)))] if data is not None else []
            for name, value in (*([("Authorization", f"Bearer {token}")] if token else []), *described, *headers):
                connection.putheader(name, value.encode())
            # it may have answered before it has read everything
            with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
                connection.endheaders(data)
            response = connection.getresponse()
            text = response.read().decode(errors="replace")
        assert "Traceback" not in text, text
        if not response.headers.get("Content-Type", "").startswith("application/json") or "watch=" in path:
            return Answer(response.status, text, response.headers)
        answer = Answer(response.status, json.loads(text), response.headers)
        if answer.status >= 400 and "kind" in answer.body:
            assert (answer.body["kind"], answer.body["code"]) == ("Status", answer.status)
        if answer.status in (401, 403):
            self._refusals.append(answer.headers["Audit-Id"])
        return answer

    def create(self, path: str, body: Object, **how: Any) -> Any:
        answer = self("POST", path, body, **how)
        assert answer.status == 201, answer.body
        return answer.body

    def refusing(self, *codes: int) -> tuple[int, ...]:
        """For mistakes of a client that upstream's server calls its own."""
        return (*codes, 500) if self.is_real else codes

    def name_of(self, **credentials: Any) -> str | int:
        """Whom it takes these credentials for, or the code with which it refuses them."""
        answer = self("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {}, **{"token": "", **credentials})
        return answer.body["status"]["userInfo"]["username"] if answer.status == 201 else answer.status

    def grant(self, user: str, *rules: Mapping[str, Sequence[str]], namespace: str = "") -> list[tuple[str, str]]:
        """Gives a new user these rights, and waits until they hold; the headers by which to act as that user."""
        kind, place = ("Role", f"{RBAC}/namespaces/{namespace}/") if namespace else ("ClusterRole", f"{RBAC}/cluster")
        whole = [{"apiGroups": [""], **rule} for rule in rules]
        self.create(f"{place}roles", {"metadata": {"name": user}, "rules": whole})
        binding = {
            "metadata": {"name": user},
            "roleRef": {"kind": kind, "name": user},
            "subjects": [{"kind": "User", "name": user}],
        }
        self.create(f"{place}rolebindings", binding)
        review = (
            "POST",
            "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews",
            {"spec": {"namespace": namespace or "default"}},
        )
        eventually(lambda: whole[0] in self(*review, headers=acting_as(user)).body["status"]["resourceRules"])
        return acting_as(user)

    @contextlib.contextmanager
    def connection(self, ciphers: str = "") -> Iterator[ssl.SSLSocket]:
        """With `ciphers` of TLS 1.2: those of 1.3 cannot be chosen."""
        context = _context(None)
        if ciphers:
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers(ciphers)
        with (
            socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S) as plain,
            context.wrap_socket(plain) as secured,
        ):
            yield secured

    def said(self, sent: bytes) -> bytes:
        """All that it answers to these bytes, until it hangs up."""
        received = b""
        with self.connection() as connection:
            with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
                connection.sendall(sent)
            with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
                while piece := connection.recv(65536):
                    received += piece
        return received

    def audit_log(self) -> str:
        return (self.server.directory / "audit.log").read_text()

    def assert_unharmed(self) -> None:
        """What holds after every refusal: it serves on, has not stumbled, and has a record of whom it turned away."""
        refusals, self._refusals = self._refusals, []
        assert self("GET", "/livez").status == 200
        log = self.server.log()
        added, self._log_length = log[self._log_length :], len(log)
        assert "Traceback" not in added, added[-2000:]
        if refusals:  # The audit log grows to megabytes.
            eventually(
                self.audit_log, lambda log: all(one in log for one in refusals), what="each refusal is in the audit log"
            )


def _context(certificate: pki.Issued | None) -> ssl.SSLContext:
    context = apiserver.unverified_tls()
    if certificate is not None:
        context.load_cert_chain(certificate.cert, certificate.key)
    return context


@contextlib.contextmanager
def running(directory: Path, whose: str) -> Iterator[Guarded]:
    """One of SERVERS."""
    clients, proxies = pki.Authority(directory, "kubernetes"), pki.Authority(directory, "front-proxy")
    (directory / "policy.yaml").write_text(
        "apiVersion: audit.k8s.io/v1\nkind: Policy\nomitStages: [RequestReceived]\nrules: [{level: Metadata}]\n"
    )
    flags = [
        *(
            f"--client-ca-file={clients.cert}",
            f"--requestheader-client-ca-file={proxies.cert}",
            "--requestheader-allowed-names=front-proxy-client",
        ),
        *(
            "--requestheader-username-headers=X-Remote-User",
            "--requestheader-group-headers=X-Remote-Group",
            "--enable-bootstrap-token-auth",
        ),
        *(
            f"--audit-policy-file={directory / 'policy.yaml'}",
            f"--audit-log-path={directory / 'audit.log'}",
            "--endpoint-reconciler-type=none",
        ),
        *(
            "--enable-admission-plugins=NodeRestriction",
            "--profiling=false",
            "--tls-cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        ),
        "--v=4",
    ]
    program = apiserver.real() if whose == "real" else apiserver.ours_of_its_release()
    with apiserver.running(directory, flags, etcd_program=apiserver.OURS, program=program) as server:
        guarded = Guarded(server, clients, proxies, whose == "real")
        guarded.create(f"{CORE}/serviceaccounts", {"metadata": {"name": "default"}})
        yield guarded
