"""The metrics of encryption at rest, by upstream's names. Identities of keys and servers are shown as hashes."""

from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.server_id import api_server_id, hashed
from kubette.stdx.clock import Clock

FAST_BUCKETS = tuple(5e-6 * 2**power for power in range(25))  # These span both fast ciphers and slow plugins.
CALL_BUCKETS = tuple(1e-4 * 2**power for power in range(20))


class Metrics:
    """The encryption metrics of one API server."""

    def __init__(self, registry: Registry, clock: Clock, hostname: str) -> None:
        self._clock = clock
        self._server = hashed(api_server_id(hostname))
        self._seconds = registry.histogram(
            "apiserver_storage_transformation_duration_seconds",
            "[ALPHA] Seconds that encrypting or decrypting one stored object took.",
            ("transformation_type", "transformer_prefix"),
            FAST_BUCKETS,
        )
        self._operations = registry.counter(
            "apiserver_storage_transformation_operations_total",
            "[ALPHA] Objects that were encrypted for etcd or decrypted from it. Any status but OK is a failure.",
            ("resource", "transformation_type", "transformer_prefix", "status"),
        )
        self._reloads = registry.counter(
            "apiserver_encryption_config_controller_automatic_reloads_total",
            "[ALPHA] Attempts to load a changed EncryptionConfiguration, by their outcome.",
            ("status", "apiserver_id_hash"),
        )
        self._reloaded_at = registry.gauge(
            "apiserver_encryption_config_controller_automatic_reload_last_timestamp_seconds",
            "[ALPHA] When loading a changed EncryptionConfiguration last had each outcome, as a Unix time.",
            ("status", "apiserver_id_hash"),
        )
        self._in_force = registry.gauge(
            "apiserver_encryption_config_controller_last_config_info",
            "[ALPHA] The label has the hash of the EncryptionConfiguration in force. Compare it between API servers.",
            ("apiserver_id_hash", "hash"),
        )
        self._calls = registry.histogram(
            "apiserver_envelope_encryption_kms_operations_latency_seconds",
            "[ALPHA] Seconds that a KMS plugin took to respond.",
            ("provider_name", "method_name", "grpc_status_code"),
            CALL_BUCKETS,
        )
        self._key_used = registry.counter(
            "apiserver_envelope_encryption_key_id_hash_total",
            "[ALPHA] Uses of each KMS key. After a rotation, it shows whether the old key is still in use.",
            ("transformation_type", "provider_name", "key_id_hash", "apiserver_id_hash"),
        )
        self._key_seen_at = registry.gauge(
            "apiserver_envelope_encryption_key_id_hash_status_last_timestamp_seconds",
            "[ALPHA] When a KMS plugin last named each key as its current one, as a Unix time.",
            ("provider_name", "key_id_hash", "apiserver_id_hash"),
        )
        self._cache_misses = registry.counter(
            "apiserver_storage_envelope_transformation_cache_misses_total",
            "[ALPHA] Reads for which the KMS plugin had to decrypt a data key, because it was not cached.",
        )

    def transformed(self, resource: str, direction: str, prefix: str, seconds: float, status: str) -> None:
        """Record an attempt to encrypt or decrypt a value."""
        self._operations.inc(resource, direction, prefix, status)
        if status == "OK":
            self._seconds.observe(seconds, direction, prefix)

    def in_force(self, digest: str) -> None:
        """Record that only the configuration with this digest is in use from now on."""
        self._in_force.clear()
        self._in_force.set(1, self._server, digest)

    def reloaded(self, outcome: str) -> None:
        """Count a reload, whose `outcome` is `success` or `failure`."""
        self._reloads.inc(outcome, self._server)
        self._reloaded_at.set(self._clock.wall(), outcome, self._server)

    def called(self, plugin: str, method: str, code: str, seconds: float) -> None:
        self._calls.observe(seconds, plugin, method, code)

    def key_seen(self, plugin: str, key_id: str) -> None:
        self._key_seen_at.set(self._clock.wall(), plugin, hashed(key_id), self._server)

    def key_used(self, direction: str, plugin: str, key_id: str) -> None:
        self._key_used.inc(direction, plugin, hashed(key_id), self._server)

    def cache_missed(self) -> None:
        self._cache_misses.inc()
