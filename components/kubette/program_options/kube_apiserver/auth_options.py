"""Pure: flags of authentication and authorization, and their checks."""

from kubette.component_base.cli import flags, option

MODES = ("AlwaysAllow", "AlwaysDeny", "ABAC", "Webhook", "RBAC", "Node")
_REPLACED_BY_AUTHORIZATION_CONFIG = (
    "authorization-mode",
    "authorization-webhook-config-file",
    "authorization-webhook-version",
    "authorization-webhook-cache-authorized-ttl",
    "authorization-webhook-cache-unauthorized-ttl",
)


class AuthOptions(flags.Options):
    """A part of kube-apiserver's command line."""

    authentication_config: str = option.string(
        "", "File with an AuthenticationConfiguration. It cannot be combined with the --oidc-* flags."
    )
    authentication_token_webhook_cache_ttl: float = option.duration(
        120, "How long the responses of the token webhook are cached."
    )
    authentication_token_webhook_config_file: str = option.string(
        "", "File in kubeconfig format that names the webhook which authenticates bearer tokens."
    )
    authentication_token_webhook_version: str = option.string(
        "v1beta1", "The API version of the TokenReview that is exchanged with the token webhook."
    )
    authorization_config: str = option.string(
        "",
        "File with an AuthorizationConfiguration. It cannot be combined with --authorization-mode or the "
        "--authorization-webhook-* flags.",
    )
    authorization_mode: list[str] = option.strings(
        ("AlwaysAllow",),
        f"The authorizers to ask in turn, until one decides. kubeadm sets Node,RBAC. Choose from {','.join(MODES)}.",
    )
    authorization_policy_file: str = option.string(
        "", "File with one JSON policy on each line, for --authorization-mode=ABAC."
    )
    authorization_webhook_cache_authorized_ttl: float = option.duration(
        300, "How long 'authorized' responses of the authorization webhook are cached."
    )
    authorization_webhook_cache_unauthorized_ttl: float = option.duration(
        30, "How long 'unauthorized' responses of the authorization webhook are cached."
    )
    authorization_webhook_config_file: str = option.string(
        "", "File in kubeconfig format that names the webhook for --authorization-mode=Webhook."
    )
    authorization_webhook_version: str = option.string(
        "v1beta1", "The API version of the SubjectAccessReview that is exchanged with the authorization webhook."
    )
    oidc_ca_file: str = option.string(
        "", "File with the CAs that verify the OpenID provider's certificate. The default is the host's CAs."
    )
    oidc_client_id: str = option.string("", "The client ID that an ID token must have as its audience.")
    oidc_groups_claim: str = option.string("", "The claim with the user's groups: a string or a list of strings.")
    oidc_groups_prefix: str = option.string("", "A prefix for the names of all groups from the ID token.")
    oidc_issuer_url: str = option.string("", "The HTTPS URL of the OpenID provider whose ID tokens are accepted.")
    oidc_required_claim: list[str] = option.array(
        "A key=value pair that an ID token must have as a claim. Repeat the flag for several claims."
    )
    oidc_signing_algs: list[str] = option.strings(
        ("RS256",), "The accepted signing algorithms: RS256, RS384, RS512, ES256, ES384, ES512, PS256, PS384, PS512."
    )
    oidc_username_claim: str = option.string("sub", "The claim with the user name.")
    oidc_username_prefix: str = option.string(
        "",
        "A prefix for all user names from ID tokens. The default is the issuer URL and '#', except for the claim "
        "'email'. The value '-' turns the prefix off.",
    )
    requestheader_uid_headers: list[str] = option.strings(
        (), "The headers in which a front proxy passes the user's UID, usually X-Remote-Uid."
    )
    service_account_jwks_uri: str = option.string(
        "", "The URL of the key set that /.well-known/openid-configuration names, if not this server's own."
    )
    service_account_max_token_expiration: float = option.duration(
        0, "The longest validity of a service account token. A request for more gets this much."
    )


def check(options: AuthOptions) -> list[str]:
    """Return what is wrong with the combination of these flags, in upstream's words."""
    return (
        _check_oidc(options)
        + _check_service_accounts(options)
        + _check_uid_headers(options)
        + _check_authorization(options)
    )


def _check_oidc(options: AuthOptions) -> list[str]:
    if not any(name.startswith("oidc-") for name in options.changed):
        return []
    if options.authentication_config:
        return ["authentication-config file and oidc-* flags are mutually exclusive"]
    if not (options.oidc_issuer_url and options.oidc_client_id):
        return ["oidc-issuer-url and oidc-client-id must be specified together when any oidc-* flags are set"]
    return [
        f'invalid argument "{pair}" for "--oidc-required-claim" flag: malformed pair, expect string=string'
        for pair in options.oidc_required_claim
        if "=" not in pair
    ]


def _check_service_accounts(options: AuthOptions) -> list[str]:
    faults = []
    longest_s = options.service_account_max_token_expiration
    if longest_s and not 3600 <= longest_s <= 1 << 32:
        faults.append("the service-account-max-token-expiration must be between 1 hour and 2^32 seconds")
    uri = options.service_account_jwks_uri
    if uri and not uri.startswith("https://"):
        faults.append(f"service-account-jwks-uri requires https scheme, parsed as: {uri}")
    return faults


def _check_uid_headers(options: AuthOptions) -> list[str]:
    headers = [name.lower() for name in options.requestheader_uid_headers]
    if headers and "x-remote-uid" not in headers:
        return [
            "--requestheader-uid-headers is set without specifying the standard X-Remote-Uid header - "
            "API aggregation will not work"
        ]
    return []


def _check_authorization(options: AuthOptions) -> list[str]:
    if options.authorization_config:
        if any(name in options.changed for name in _REPLACED_BY_AUTHORIZATION_CONFIG):
            return [
                "--authorization-config can not be specified when --authorization-mode or --authorization-webhook-* "
                "flags are defined"
            ]
        return []
    modes = options.authorization_mode
    faults = [f'authorization-mode "{mode}" is not a valid mode' for mode in modes if mode not in MODES]
    if "ABAC" in modes and not options.authorization_policy_file:
        faults.append("authorization-mode ABAC's authorization policy file not passed")
    if "Webhook" in modes and not options.authorization_webhook_config_file:
        faults.append("authorization-mode Webhook's authorization config file not passed")
    if options.authorization_policy_file and "ABAC" not in modes:
        faults.append("cannot specify --authorization-policy-file without mode ABAC")
    if options.authorization_webhook_config_file and "Webhook" not in modes:
        faults.append("cannot specify --authorization-webhook-config-file without mode Webhook")
    if len(set(modes)) != len(modes):
        listed = " ".join(f'"{mode}"' for mode in modes)
        faults.append(f"authorization-mode [{listed}] has mode specified more than once")
    return faults
