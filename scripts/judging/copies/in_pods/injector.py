"""A mutating webhook that adds a proxy container to a pod. The pod's label chooses its size."""

import base64
import json
import ssl
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

CPU = {"small": "5m", "large": "300m"}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        size = request["object"]["metadata"]["labels"]["example.com/proxy"]
        image = "registry.example.com/apps/server:1.4"
        proxy = {"name": "proxy", "image": image, "resources": {"requests": {"cpu": CPU[size]}}}
        operations = json.dumps([{"op": "add", "path": "/spec/containers/-", "value": proxy}])
        patch = base64.b64encode(operations.encode()).decode()
        review["response"] = {"uid": request["uid"], "allowed": True, "patchType": "JSONPatch", "patch": patch}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def main() -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("/tls/tls.crt", "/tls/tls.key")
    server = ThreadingHTTPServer(("", 8443), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
