"""Webhooks that may change the object of a request."""

from kubette.kube_apiserver.kinds.admissionregistration.webhook_configuration import WebhookConfigurationStrategy


class MutatingWebhookConfigurationStrategy(WebhookConfigurationStrategy):
    webhook_defaults = WebhookConfigurationStrategy.webhook_defaults | {"reinvocationPolicy": "Never"}
