"""Pure: validates the `podCertificate` sources of a projected volume (part of upstream's validateProjectionSources)."""

from kubette.api import pod_certificates
from kubette.api.pod_spec import volume_sources
from kubette.api.validation.signers import signer_name, user_annotations
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import Errors


def validate(projected: Field) -> Errors:
    if not any(source and "podCertificate" in source for source in projected["sources"].value or ()):
        return []
    sources = [source for source in projected["sources"] if source["podCertificate"].is_set]
    errors: Errors = []
    taken = _paths_of_other_sources(projected)
    for source in sources:
        certificate = source["podCertificate"]
        errors += _request(certificate)
        paths = [certificate[field] for field in pod_certificates.PATH_FIELDS if certificate[field]]
        for path in paths:
            errors += path.check(volume_sources.file_path)
            if path.value in taken:
                errors.append(field_errors.invalid(projected.path, path.value, "conflicting duplicate paths"))
            taken.add(path.value)
        if not paths:
            errors += certificate.required(
                "specify at least one of credentialBundlePath, keyPath, and certificateChainPath"
            )
        if len(source.value) > 1:
            errors += source.forbidden("may not specify more than 1 volume type per source")
    return errors


def _paths_of_other_sources(projected: Field) -> set[str]:
    paths = set()
    for source in projected["sources"]:
        paths.add(source["clusterTrustBundle"]["path"].value)
        for kind in ("secret", "configMap", "downwardAPI"):
            paths.update(item["path"].value for item in source[kind]["items"])
    return paths


def _request(certificate: Field) -> Errors:
    signer = certificate["signerName"].otherwise("")
    errors = signer.check(signer_name)
    errors += certificate["userAnnotations"].otherwise({}).check(user_annotations)
    errors += certificate["user"].check(volume_sources.file_user)
    errors += certificate["keyType"].otherwise("").one_of(*pod_certificates.KEY_TYPES)
    life = certificate["maxExpirationSeconds"]
    longest = pod_certificates.life_s_max(signer.value)
    if life.is_set and life.value < pod_certificates.LIFE_S_MIN:
        errors += life.invalid(f"if provided, maxExpirationSeconds must be >= {pod_certificates.LIFE_S_MIN}")
    if life.is_set and life.value > longest:
        errors += life.invalid(f"if provided, maxExpirationSeconds must be <= {longest}")
    return errors
