// Sends requests with a pod's token to the real server behind `kubernetes.default`.

import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import type { Test } from "tap";
import { createKubernetesApi } from "../../../src/features/kubernetes/io/create-api.ts";
import { createPodServer } from "../../../src/features/pod-api/io/pod-server.ts";
import { PodRefusals } from "../../../src/features/pod-api/refusals.ts";
import { findAccountOfTask } from "../../../src/model/state/accounts/accounts.ts";
import type { Task } from "../../../src/model/state/index.ts";
import { signPodToken } from "../../../src/node/pki/pod-tokens.ts";
import { createServerChain } from "../../../src/transport/io/pki/x509.ts";
import { signerOf } from "../secrets/value-set-nodes.ts";
import type { Document, KubeHarness } from "./harness.ts";

const host = "127.0.0.1";
const { ca, ...tls } = await createServerChain({ names: ["kubernetes"], address: host });

type Options = {
  readonly method?: string;
  readonly token?: string;
  readonly body?: unknown;
  readonly contentType?: string;
};

export async function connectAsPod(t: Test, api: KubeHarness, task: Task) {
  const self = task.nodeId;
  const account = findAccountOfTask(api.cluster.state, task);
  if (account === undefined) throw new Error(`${task.service} has no service account`);
  const serve = createKubernetesApi(api.deps);
  const refusals = new PodRefusals({ ...api.deps, clock: { monotonic: () => api.cluster.now } });
  const server = createPodServer(
    { ...api.deps, self, signer: signerOf(self), serve, refusals },
    tls,
  );
  await once(server.listen(0, host), "listening");
  t.teardown(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  const sign = (node: string = self, audience?: string) =>
    signPodToken(signerOf(node), task.id, account, audience);

  async function open(path: string, options: Options = {}): Promise<IncomingMessage> {
    const { method = "GET", token = sign(), body, contentType = "application/json" } = options;
    const headers = { authorization: `Bearer ${token}`, "content-type": contentType };
    const sent = request({ host, port, ca, path, method, headers }).end(JSON.stringify(body));
    const [response] = await once(sent, "response");
    return response;
  }

  async function send(method: string, path: string, options: Options = {}) {
    const response = await open(path, { ...options, method });
    return { status: response.statusCode, body: (await json(response)) as Document };
  }

  return {
    server: { host, port, ca },
    refusals,
    sign,
    open,
    send,
    status: async (path: string, options?: Options) =>
      (await open(path, options)).resume().statusCode,
    apply: (body: Document) =>
      send("PATCH", `${api.pathOf(body)}?fieldManager=pod&force=true`, {
        body,
        contentType: "application/apply-patch+yaml",
      }),
    patch: (path: string, body: object) =>
      send("PATCH", path, { body, contentType: "application/merge-patch+json" }),
  };
}
