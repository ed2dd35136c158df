// As by_libraries.py, with an informer of @kubernetes/client-node. It is read from standard input, in the folder that has the library.
import * as k8s from "@kubernetes/client-node";

const config = new k8s.KubeConfig();
config.loadFromDefault();
const api = config.makeApiClient(k8s.CustomObjectsApi);
const where = { group: "node.example", version: "v1", namespace: "default", plural: "widgets" };
const informer = k8s.makeInformer(config, "/apis/node.example/v1/namespaces/default/widgets", () => api.listNamespacedCustomObject(where));
const seen = [];

informer.on("error", (error) => { throw error; });
informer.on("add", async (widget) => {
  seen.push(["ADDED", widget.spec.size]);
  await api.patchNamespacedCustomObjectScale({ ...where, name: "one", body: [{ op: "replace", path: "/spec/replicas", value: 2 }] });
  await api.deleteNamespacedCustomObject({ ...where, name: "one" });
});
informer.on("update", (widget) => seen.push(["MODIFIED", widget.spec.size]));
informer.on("delete", (widget) => {
  console.log(JSON.stringify([...seen, ["DELETED", widget.spec.size]]));
  process.exit(0);
});
await informer.start();
await api.createNamespacedCustomObject({ ...where, body: { apiVersion: "node.example/v1", kind: "Widget", metadata: { name: "one" }, spec: { size: 1 } } });
