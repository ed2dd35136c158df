"""Webhooks that may refuse a request."""

from kubette.kube_apiserver.kinds.admissionregistration.webhook_configuration import WebhookConfigurationStrategy


class ValidatingWebhookConfigurationStrategy(WebhookConfigurationStrategy):
    """Needs only the shared rules, because validating webhooks have no field that mutating ones lack."""
