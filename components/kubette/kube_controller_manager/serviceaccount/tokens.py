"""Fills Secrets of type kubernetes.io/service-account-token with a token that does not expire (upstream's
serviceaccount-token controller).

Nothing creates such Secrets by itself any more; a user who wants one makes it, naming the account in an annotation. Its
token is signed with --service-account-private-key-file. A Secret whose account is gone is deleted.
"""

import base64
from typing import Any

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.component_base.crypto import private_keys
from kubette.component_base.run import StartupError
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.absence import delete_if_present, get_if_present
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.stdx import input_files

TYPE = "kubernetes.io/service-account-token"
ACCOUNT_NAME = "kubernetes.io/service-account.name"
ACCOUNT_UID = "kubernetes.io/service-account.uid"
LEGACY_ISSUER = "kubernetes/serviceaccount"


def claims(account: k8s.ServiceAccount, secret: k8s.Secret) -> dict[str, str]:
    """Pure: return the claims of a token that is bound only to its Secret."""
    namespace = meta.namespace(account)
    name = meta.name(account)
    prefix = "kubernetes.io/serviceaccount/"
    return {
        "iss": LEGACY_ISSUER,
        "sub": f"system:serviceaccount:{namespace}:{name}",
        prefix + "namespace": namespace,
        prefix + "secret.name": meta.name(secret),
        prefix + "service-account.name": name,
        prefix + "service-account.uid": meta.uid(account),
    }


class Signer:
    """Signs tokens with an RSA or ECDSA key from a file. The key's ID is computed as in the API server."""

    def __init__(self, key_file: str) -> None:
        from cryptography.hazmat.primitives import hashes, serialization
        from cryptography.hazmat.primitives.asymmetric import ec

        try:
            self._key: Any = private_keys.load(input_files.read(key_file))
        except ValueError as error:
            raise StartupError(
                f"error reading key for service account token controller: {key_file}: {error}"
            ) from error
        curves = {256: "ES256", 384: "ES384", 521: "ES512"}
        self._algorithm = (
            curves[self._key.curve.key_size] if isinstance(self._key, ec.EllipticCurvePrivateKey) else "RS256"
        )
        public = self._key.public_key().public_bytes(
            serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
        )
        digest = hashes.Hash(hashes.SHA256())
        digest.update(public)
        self._key_id = base64.urlsafe_b64encode(digest.finalize()).rstrip(b"=").decode()

    def sign(self, payload: dict[str, str]) -> str:
        import jwt

        return jwt.encode(payload, self._key, algorithm=self._algorithm, headers={"kid": self._key_id})


class TokensController(QueueController):
    def __init__(self, context: Context) -> None:
        options = context.options
        # As upstream, this controller alone uses the process's own identity. It needs the Secrets of every namespace.
        self._client = context.root
        self._signer = Signer(options.service_account_private_key_file)
        self._ca = context.root_ca()
        self._accounts = context.informer(resources.SERVICEACCOUNTS)
        self._secrets = context.informer(resources.SECRETS, field_selector=f"type={TYPE}")
        self._controller = context.controller(
            "serviceaccount_tokens_secret", self.reconcile, (self._accounts, self._secrets)
        )
        self._deleted: dict[str, k8s.Secret] = {}  # Secrets that their accounts may still list
        enqueue = self._controller.enqueue
        self._secrets.add_handler(Handler(enqueue, lambda _, new: enqueue(new), self._secret_deleted))
        self._accounts.add_handler(Handler(on_add=self._account_changed, on_delete=self._account_changed))

    def _secret_deleted(self, secret: k8s.Secret) -> None:
        self._deleted[meta.key(secret)] = secret
        self._controller.enqueue(secret)

    def _account_changed(self, account: k8s.ServiceAccount) -> None:
        for secret in self._secrets.list():
            named = meta.annotations(secret).get(ACCOUNT_NAME)
            if meta.namespace(secret) == meta.namespace(account) and named == meta.name(account):
                self._controller.enqueue(secret)

    async def reconcile(self, key: str) -> Result:
        secret = self._secrets.get(key)
        if key in self._deleted:
            if secret is None:
                await self._unlist(self._deleted[key])
            del self._deleted[key]
        name = meta.annotations(secret).get(ACCOUNT_NAME) if secret is not None else None
        if secret is None or not name or meta.is_being_deleted(secret):
            return DONE
        account = await self._account(meta.namespace(secret), name)
        uid = meta.annotations(secret).get(ACCOUNT_UID)
        if account is None or (uid and uid != meta.uid(account)):
            await delete_if_present(self._client, resources.SECRETS, secret)
            return DONE
        wanted = {"namespace": meta.namespace(secret).encode()} | ({"ca.crt": self._ca} if self._ca else {})
        data = dict(secret.get("data") or {})
        complete = bool(data.get("token")) and uid == meta.uid(account)
        if complete and all(data.get(k) == base64.b64encode(v).decode() for k, v in wanted.items()):
            return DONE
        if not data.get("token"):
            wanted["token"] = self._signer.sign(claims(account, secret)).encode()
        data |= {k: base64.b64encode(v).decode() for k, v in wanted.items()}
        annotated = objects.annotated(secret, {ACCOUNT_UID: meta.uid(account)})
        await self._client.update(resources.SECRETS, {**annotated, "data": data})
        return DONE

    async def _unlist(self, secret: k8s.Secret) -> None:
        """Remove a deleted Secret from the `secrets` of its account."""
        annotations = meta.annotations(secret)
        account = self._accounts.get(f"{meta.namespace(secret)}/{annotations.get(ACCOUNT_NAME)}")
        if account is None or annotations.get(ACCOUNT_UID) not in (None, meta.uid(account)):
            return
        listed = account.get("secrets") or []
        kept = [one for one in listed if one.get("name") != meta.name(secret)]
        if kept != listed:
            await self._client.update(resources.SERVICEACCOUNTS, {**account, "secrets": kept})

    async def _account(self, namespace: str, name: str) -> k8s.ServiceAccount | None:
        cached = self._accounts.get(f"{namespace}/{name}")
        return cached or await get_if_present(self._client, resources.SERVICEACCOUNTS, namespace, name)
