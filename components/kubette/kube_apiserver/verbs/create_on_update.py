"""An update or an apply that creates its object also needs the verb `create` (upstream: withAuthorization in
apiserver's endpoints/handlers).
"""

from kubette.apimachinery import status
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Plugin
from kubette.kube_apiserver.auth.interfaces import Authorizer, AuthzAttributes
from kubette.kube_apiserver.filters import authentication


class CreateOnUpdate(Plugin):
    """Authorizes the request a second time, once it is known that the object does not exist."""

    name = "CreateOnUpdate"

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.operation is Operation.create and attrs.verb in ("update", "patch")

    async def validate(self, attrs: AdmissionAttributes) -> None:
        # The URL's group counts, which for an Event may differ from the stored one.
        group, version, resource = attrs.request.asked.resource
        question = AuthzAttributes(attrs.user, "create", group, version, resource, "", attrs.namespace, attrs.name)
        decision = await self._authorizer.authorize(question)
        if decision.allowed:
            return
        if decision.error:
            raise status.internal(decision.error)
        raise authentication.forbidden(question, decision.reason)
