"""Webhooks that may refuse a request."""

from kubette.kube_apiserver.kinds.admissionregistration.webhook_configuration import WebhookConfigurationStrategy


class ValidatingWebhookConfigurationStrategy(WebhookConfigurationStrategy):
    """They have nothing that the mutating ones lack."""
