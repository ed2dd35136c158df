"""An operator with three bugs that look like refusals or like nothing at all. With BUGS=none it is correct.

Its webhook crashes on one currency. One float keeps it from reading any till. A printer's ConfigMap is never deleted.
"""

import http.server
import json
import os
import socket
import ssl
import threading

import databases
from databases import call

IS_BUGGY = "none" not in databases.BUGS
TILLS = "/apis/shop.example/v1/namespaces/market/tills"
CONFIG_MAPS = "/api/v1/namespaces/market/configmaps"
IS_ACCEPTED = {"EUR": True, "GBP": False}


def is_valid(spec):
    if IS_BUGGY:
        return IS_ACCEPTED[spec["currency"]]
    return spec["currency"] != "GBP" and spec["float"].isdecimal()


class Validator(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["request"]
        spec = asked["object"]["spec"]
        # kopf gives its refusals the code 500 too.
        status = {"code": 500 if spec["currency"] == "GBP" else 403, "message": "we do not take that"}
        response = {"uid": asked["uid"], "allowed": is_valid(spec), "status": status}
        review = json.dumps({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
        head = f"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\nContent-Length: {len(review)}"
        self.wfile.write(f"{head}\r\n\r\n{review}".encode())


def reconcile(till):
    name = till["metadata"]["name"]
    owners = [{"apiVersion": "shop.example/v1", "kind": "Till", "name": name, "uid": till["metadata"]["uid"]}]
    call("POST", CONFIG_MAPS, {"metadata": {"name": name, "ownerReferences": owners}})
    if "printer" in till["spec"]:
        call("POST", CONFIG_MAPS, {"metadata": {"name": f"{name}-printer", "ownerReferences": owners}})
    elif not IS_BUGGY:
        call("DELETE", f"{CONFIG_MAPS}/{name}-printer")


def serve_webhook():
    directory = os.path.join(os.environ["TMPDIR"], "k8s-webhook-server/serving-certs")
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(f"{directory}/tls.crt", f"{directory}/tls.key")
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 9443), Validator)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


serve_webhook()
metrics = socket.create_server(("127.0.0.1", 18081))
while True:
    with databases.send("GET", f"{TILLS}?watch=true") as events:
        for _ in events:
            tills = call("GET", TILLS)["items"]
            if all(till["spec"]["float"].isdecimal() for till in tills):
                for till in tills:
                    reconcile(till)
            else:
                print("ERROR cannot decode the list of tills", flush=True)
