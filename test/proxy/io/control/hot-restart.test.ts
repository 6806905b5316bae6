import { join } from "node:path";
import t from "tap";
import { silentLogger } from "../../../../src/lib/index.ts";
import { readProcessIdentity } from "../../../../src/lib/io/process-identity.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { ControlConnection } from "../../../../src/proxy/io/control/control-connection.ts";
import { startProxyClient } from "../../../../src/proxy/io/control/proxy-client.ts";
import { indexTable } from "../../../../src/proxy/table/indexed-table.ts";
import {
  configuration,
  freePort,
  local,
  plan,
  published,
  sendRequest,
  shortDirectory,
  startBackend,
  until,
} from "../../fixtures/harness.ts";

const signal = AbortSignal.timeout(300_000);

t.test(
  "a hot restart drops no request, and a failed one leaves the old proxy serving",
  async (t) => {
    const socketPath = join(shortDirectory(t), "proxy.sock");
    const command = [
      process.execPath,
      join(import.meta.dirname, "../../fixtures/proxy-main.ts"),
      socketPath,
    ];
    const settings = { ...(await configuration("n1")), workers: { count: 2, isOnDemand: true } };
    const proxy = await startProxyClient({
      socketPath,
      command,
      configuration: settings,
      logger: silentLogger,
      clock,
    });
    t.teardown(() => proxy.stop());
    const [backend, port] = [await startBackend(t, "here"), await freePort()];
    await proxy.setKeys(
      { certificates: [], challenges: { http: [], alpn: [] }, ticketKeys: Buffer.alloc(48) },
      { signal },
    );
    await proxy.setTable(
      indexTable(plan({ publishedPorts: [published(port, [local("a", backend.port)])] })),
      {
        signal,
      },
    );
    const first = proxy.pid.get();
    using control = await ControlConnection.open(socketPath);
    await t.rejects(
      control.request({ kind: "handOver", command: ["false"] }, { signal }),
      /exited with status 1/,
    );

    const statuses = new Set<unknown>();
    const sendRequests = async () => {
      while (proxy.pid.get() === first && !signal.aborted)
        statuses.add((await sendRequest(port)).status);
    };
    await Promise.all([sendRequests(), control.request({ kind: "handOver", command }, { signal })]);
    t.strictSame([...statuses], [200]);
    await until(() => readProcessIdentity(first) === undefined, "the old proxy exits");
    t.equal((await sendRequest(port)).status, 200);
    using next = await ControlConnection.open(socketPath);
    t.has(await next.request({ kind: "hello" }, { signal }), { pid: proxy.pid.get() });
  },
);
