import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { silentLogger, whenCell } from "../../../../src/lib/index.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { ControlConnection } from "../../../../src/proxy/io/control/control-connection.ts";
import { ProxyHealth } from "../../../../src/proxy/io/control/proxy-health.ts";
import { configuration } from "../../fixtures/harness.ts";

const { signal } = new AbortController();
const listenSilently = "net.createServer().listen(process.argv[1], () => console.log())";

t.test("a proxy that hangs after a hot restart is not mistaken for its successor", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "skein-health-"));
  const socketPath = join(directory, "proxy.sock");
  const successor = spawn(process.execPath, ["-e", listenSilently, socketPath]);
  t.teardown(() => {
    successor.kill();
    rmSync(directory, { recursive: true });
  });
  await once(successor.stdout, "data");
  const options = { socketPath, command: [], configuration: await configuration("a") };
  const health = new ProxyHealth({ ...options, clock, logger: silentLogger });
  using connection = await ControlConnection.open(socketPath);
  health.watch(connection);
  const unusedPid = 2 ** 22;
  health.reportAttached(unusedPid);
  await t.rejects(connection.request({ kind: "stats" }, { signal, timeoutMs: 1 }));
  const warning = await whenCell(health.warning, (each) => each !== undefined, { signal });
  t.match(JSON.stringify(warning), `kill -9 ${unusedPid}`);
});
