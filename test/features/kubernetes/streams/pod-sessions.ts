// A cluster with the pod `web`, whose ports lead to local servers, and whose only command echoes.

import { once } from "node:events";
import { type AddressInfo, connect, type Server } from "node:net";
import type { Test } from "tap";
import type { ExecChannel } from "../../../../src/api/contract/exec/link.ts";
import type { ExecSessionRequest } from "../../../../src/api/contract/exec/request.ts";
import type { OpenExecSession } from "../../../../src/api/server/io/exec-endpoint.ts";
import { type Abortable, messageOf } from "../../../../src/lib/index.ts";
import { KubeHarness } from "../harness.ts";
import { pod } from "../workloads/manifests.ts";

export const podPath = "/api/v1/namespaces/default/pods/web";

/** `servers` has the server behind each port of the pod. */
export async function startPod(
  t: Test,
  servers: Record<number, Server> = {},
  container: object = {},
) {
  for (const server of Object.values(servers)) {
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.teardown(() => void server.close());
  }
  const sessions: ExecSessionRequest[] = [];
  const openExec: OpenExecSession = async (request, client, caller) => {
    sessions.push(request);
    try {
      if (request.kind === "connect") await relay(servers[request.port], client, caller);
      else await echo(request.kind === "exec" ? Number(request.command[0]) : 0, client, caller);
    } catch (error) {
      await client.send({ kind: "error", code: "unreachable", message: messageOf(error) }, caller);
    }
    await client.close();
  };
  const kube = await KubeHarness.start({ deps: { openExec } });
  t.teardown(() => kube[Symbol.asyncDispose]());
  await kube.apply({ ...pod(container), metadata: { name: "web", labels: { app: "web" } } });
  kube.run();
  return { kube, sessions };
}

/** Prints input and terminal sizes, until the input ends or has a full stop. */
async function echo(exitCode: number, client: ExecChannel, options: Abortable): Promise<void> {
  const print = (bytes: Uint8Array) =>
    client.send({ kind: "output", stream: "stdout", bytes }, options);
  for (let frame = await client.next(); frame; frame = await client.next()) {
    if (frame.kind === "resize") await print(Buffer.from(`${frame.size.columns} columns `));
    if (frame.kind === "input") await print(frame.bytes);
    if (
      frame.kind === "input_end" ||
      (frame.kind === "input" && Buffer.from(frame.bytes).includes("."))
    )
      break;
  }
  await client.send({ kind: "exited", exitCode }, options);
}

async function relay(server: Server | undefined, client: ExecChannel, options: Abortable) {
  if (server === undefined) throw new Error("Nothing listens.");
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const forwardInput = async () => {
    for (let frame = await client.next(); frame?.kind === "input"; frame = await client.next())
      socket.write(frame.bytes);
    socket.destroy();
  };
  void forwardInput();
  await client.send({ kind: "ready" }, options);
  for await (const bytes of socket)
    await client.send({ kind: "output", stream: "stdout", bytes }, options);
  await client.send({ kind: "output_end" }, options);
}
