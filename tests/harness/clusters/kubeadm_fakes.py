"""What kubeadm talks to: an API server that only stores objects, etcd's membership, and a container runtime."""

import contextlib
import json

from kubette.apimachinery.merge_patch import merge_patch
from kubette.client.transport import TransportError
from kubette.cri import api_pb2 as cri
from kubette.etcd_api import rpc_pb2
from kubette.etcd_client.errors import Code, EtcdError
from kubette.stdx.mappings import get_in

PODS = "/api/v1/namespaces/kube-system/pods"
MAPS = "/api/v1/namespaces/kube-system/configmaps"
SECRETS = "/api/v1/namespaces/kube-system/secrets"
APPS = "/apis/apps/v1/namespaces/kube-system"
JOBS = "/apis/batch/v1/namespaces/kube-system/jobs"
CLUSTER_INFO = "/api/v1/namespaces/kube-public/configmaps/cluster-info"


def node(release, ready="True"):
    status = {"conditions": [{"type": "Ready", "status": ready}], "nodeInfo": {"kubeletVersion": release}}
    return {"spec": {}, "status": status}


class _Response(contextlib.nullcontext):
    def __init__(self, status, body):
        super().__init__(self)
        self.status = status
        self.headers = {}
        self._body = json.dumps(body).encode()

    async def read(self):
        return self._body


def _failure(code, reason, message):
    return code, {"kind": "Status", "code": code, "reason": reason, "message": message}


def _is_selected(body, query):
    for term in filter(None, query.get("labelSelector", "").split(",")):
        key, _, value = term.partition("=")
        if get_in(body, "metadata", "labels", key) != value:
            return False
    field, _, value = query.get("fieldSelector", "").partition("=")
    found = get_in(body, *field.split(".")) if "." in field else body.get(field)
    return not field or (found or "false") == value


class Api:
    """It also responds to the health checks of all components. Nothing listens on port 1."""

    def __init__(self, refresh_pods):
        self.objects = {}  # by path
        self.release = "v1.34.0"
        self.refusals = {}  # status codes, by a part of "METHOD URL"
        self.requests = []  # the client's settings, the method and the path
        self.deleted = []
        self.job_conditions = [{"type": "Complete", "status": "True"}]
        self._refresh_pods = refresh_pods

    def put(self, path, body):
        name = path.rpartition("/")[2]
        metadata = body.get("metadata", {}) | {"name": name, "uid": f"uid-{name}", "resourceVersion": "1"}
        self.objects[path] = body | {"metadata": metadata}
        return self.objects[path]

    def names(self, resource):
        return {path.split("/")[-1] for path in self.objects if path.split("/")[-2] == resource}

    @property
    def writes(self):
        return [(method, path) for _, method, path in self.requests if method != "GET"]

    async def send(self, settings, method, path, query=None, data=None):
        if len(self.requests) > 20_000:
            raise SystemExit("kubeadm never gives up")
        self.requests.append((settings, method, path))
        if settings.server.endswith(":1"):
            raise TransportError("connection refused", True)
        for part, code in self.refusals.items():
            if part in f"{method} {settings.server}{path}":
                return _Response(*_failure(code, "Refused", "refused"))
        if path.startswith(PODS):
            self._refresh_pods()
        return _Response(*self._respond(method, path, query or {}, json.loads(data or "{}")))

    def _respond(self, method, path, query, body):
        if path in ("/version", "/healthz", "/livez"):
            return 200, {"gitVersion": self.release}
        if "limit" in query or "labelSelector" in query:
            below = [each for key, each in self.objects.items() if key.startswith(f"{path}/")]
            return 200, {"metadata": {}, "items": [each for each in below if _is_selected(each, query)]}
        if method == "POST":
            name = body["metadata"].get("name") or f"{body['metadata']['generateName']}x"
            if f"{path}/{name}" in self.objects:
                return _failure(409, "AlreadyExists", "already exists")
            if path == JOBS:
                body["status"] = {"conditions": self.job_conditions}
            return 201, self.put(f"{path}/{name}", body)
        if path not in self.objects:
            return _failure(404, "NotFound", '{} "{}" not found'.format(*path.split("/")[-2:]))
        if method == "DELETE":
            self.deleted.append(self.objects.pop(path))
            return 200, {}
        if method != "GET":
            self.put(path, body if method == "PUT" else merge_patch(self.objects[path], body))
        return 200, self.objects[path]


class Etcd:
    """The member with the ID 10 is at 192.0.2.10."""

    def __init__(self):
        self.members = {}
        self.alarms = []
        self.silent = set()  # client URLs
        self.promotions_refused = 1
        self.urls = []  # of the last client
        self.add(10, "cp")

    def add(self, number, name="", is_learner=False):
        """A member without a name has not started."""
        host = f"https://192.0.2.{number}"
        clients = [f"{host}:2379"] if name else []
        member = rpc_pb2.Member(
            ID=number, name=name, peerURLs=[f"{host}:2380"], clientURLs=clients, isLearner=is_learner
        )
        self.members[number] = member
        return member

    def connect(self, urls, **_):
        self.urls = urls
        if set(urls) <= self.silent:
            raise EtcdError(Code.UNAVAILABLE, "connection refused", True)
        return contextlib.nullcontext(self)

    async def status(self):
        return rpc_pb2.StatusResponse(errors=self.alarms)

    async def member_list(self):
        return rpc_pb2.MemberListResponse(members=self.members.values())

    async def member_add(self, urls, is_learner):
        member = self.add(int(urls[0].removesuffix(":2380").rpartition(".")[2]), is_learner=is_learner)
        return rpc_pb2.MemberAddResponse(member=member, members=self.members.values())

    async def member_promote(self, number):
        if self.promotions_refused:
            self.promotions_refused -= 1
            raise EtcdError(Code.FAILED_PRECONDITION, "not in sync", True)
        self.members[number].isLearner = False

    async def member_remove(self, number):
        del self.members[number]


class Runtime:
    def __init__(self):
        self.failures = {}
        self.images = []
        self.stopped = []
        self.pods = {"web": "running"}
        self.is_ready = True
        self.info = {}

    async def Version(self, request, _):
        return cri.VersionResponse()

    async def ImageFsInfo(self, request, _):
        return cri.ImageFsInfoResponse()

    async def RuntimeConfig(self, request, _):
        return cri.RuntimeConfigResponse()

    async def Status(self, request, _):
        conditions = [{"type": "RuntimeReady", "status": self.is_ready}, {"type": "NetworkReady", "status": False}]
        return cri.StatusResponse(status={"conditions": conditions}, info=self.info)

    async def ImageStatus(self, request, _):
        return cri.ImageStatusResponse(image=cri.Image(id="1") if request.image.image in self.images else None)

    async def PullImage(self, request, _):
        self.images.append(request.image.image)

    async def ListContainers(self, request, _):
        return cri.ListContainersResponse(containers=[{"id": request.filter.label_selector["io.kubernetes.pod.name"]}])

    async def StopContainer(self, request, _):
        self.stopped.append(request.container_id)

    async def ListPodSandbox(self, request, _):
        return cri.ListPodSandboxResponse(items=[cri.PodSandbox(id=name) for name in self.pods])

    async def StopPodSandbox(self, request, _):
        self.pods[request.pod_sandbox_id] = "stopped"

    async def RemovePodSandbox(self, request, _):
        assert self.pods.pop(request.pod_sandbox_id) == "stopped"
