// As clients.py, with @kubernetes/client-node. It is read from standard input, in the folder that has the library.
import { PassThrough } from "node:stream";
import * as k8s from "@kubernetes/client-node";

const [namespace, name] = process.argv.slice(2);
const config = new k8s.KubeConfig();
config.loadFromDefault();

// The library sends a terminal's size in lower case, which upstream's server understands.
const terminal = Object.assign(new PassThrough(), { columns: 101, rows: 33 });
const command = ["sh", "-c", 'until [ "$(stty size)" = "33 101" ]; do sleep 0.1; done; echo resized'];
const status = await new Promise((resolve, reject) => {
  new k8s.Exec(config).exec(namespace, name, name, command, terminal, null, new PassThrough(), true, resolve).catch(reject);
});
const logs = await config.makeApiClient(k8s.CoreV1Api).readNamespacedPodLog({ namespace, name });
const event = await new Promise((resolve, reject) => {
  const onEvent = (type, pod) => resolve([type, pod.metadata.name]);
  new k8s.Watch(config).watch(`/api/v1/namespaces/${namespace}/pods`, {}, onEvent, reject).catch(reject);
});
console.log(JSON.stringify({ out: terminal.read().toString(), status: status.status, logs: logs.split("\n")[0], event }));
process.exit(0);
