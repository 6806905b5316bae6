import t from "tap";
import { MemoryHost, MemoryRuntime } from "../../../src/agent/runtime/index.ts";
import { ExecLink, splitExecChunks } from "../../../src/api/contract/exec/index.ts";
import { ExecRouter } from "../../../src/features/exec/io/exec-router.ts";
import { Cell, nodeId, silentLogger, whenCell } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import type { Libp2pNetwork } from "../../../src/transport/io/libp2p-network.ts";
import { memoryStreamPair } from "../../../src/transport/memory-stream.ts";
import { containerRequest, taskTemplate } from "../../agent/runtime/container-runtime.contract.ts";
import { clusterOf, task } from "../../builders.ts";
import { startNodes } from "../../transport/real-nodes.ts";

const { signal } = new AbortController();

t.test("data piped through a command on another node returns intact", async (t) => {
  const { nodes } = await startNodes(t, 2);
  const [local, remote] = nodes;
  if (local === undefined || remote === undefined) throw new Error("expected two nodes");
  await whenCell(local.connected, (peers) => peers.has(remote.self), { signal });
  const request = containerRequest(taskTemplate({ image: "none" }));
  const web = task({ id: request.taskId, nodeId: remote.self });
  const state = new Cell<ClusterState>({ ...clusterOf(), tasks: new Map([[web.id, web]]) });
  const host = new MemoryHost({ clock });
  const startRouter = (network: Libp2pNetwork) => {
    const { self } = network;
    const runtime = new MemoryRuntime({ host, nodeId: self, clusterId: "c1" });
    const shared = { state, clock, logger: silentLogger };
    return { runtime, router: new ExecRouter({ self, network, runtime, ...shared }) };
  };
  await startRouter(remote).runtime.run(request, { signal });
  const pair = memoryStreamPair(nodeId("client"), local.self, async () => undefined);
  const client = new ExecLink(pair.opener, clock);
  const serving = startRouter(local).router.open(
    { kind: "exec", taskId: web.id, command: ["cat"], stdin: true, tty: false, environment: {} },
    new ExecLink(pair.acceptor, clock),
    { signal },
  );
  const sent = Buffer.alloc(20_000_000, "0123456789abcdef\n");
  const sending = (async () => {
    for (const bytes of splitExecChunks(sent))
      await client.send({ kind: "input", bytes }, { signal });
    await client.send({ kind: "input_end" }, { signal });
  })();
  const parts: Uint8Array[] = [];
  let last = await client.next();
  for (let frame = last; frame !== undefined; frame = await client.next()) {
    last = frame;
    if (frame.kind !== "output") continue;
    parts.push(frame.bytes);
    // A slow reader, to exercise backpressure.
    await clock.sleep(1, { signal });
  }
  t.same(last, { kind: "exited", exitCode: 0 });
  const got = Buffer.concat(parts);
  t.ok(got.equals(sent), `${got.length} of ${sent.length} bytes came back`);
  await client.close();
  await Promise.all([sending, serving]);
});
