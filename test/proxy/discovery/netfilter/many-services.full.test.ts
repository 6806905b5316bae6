import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { proxyCommand } from "../../../../src/node/start-proxy.ts";
import { startProxyClient } from "../../../../src/proxy/io/control/proxy-client.ts";
import { indexTable } from "../../../../src/proxy/table/indexed-table.ts";
import { configuration, plan, shortDirectory, until } from "../../fixtures/harness.ts";
import { DiscoveryFixture } from "../discovery-fixture.ts";

const skip =
  spawnSync("unshare", ["--net", "nft", "list", "tables"]).status !== 0 && "needs root and nft";
const signal = AbortSignal.timeout(120_000);

t.test(
  "300 services with three replicas each add less than 30 MB to the proxy",
  { skip },
  async (t) => {
    const directory = shortDirectory(t);
    const socketPath = join(directory, "proxy.sock");
    const main = join(import.meta.dirname, "../../../../src/main.mjs");
    const alone = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
    const proxy = await startProxyClient({
      socketPath,
      command: [...alone, ...proxyCommand(main, socketPath)],
      configuration: {
        ...(await configuration("n1")),
        names: { way: "nftables", seatPath: join(directory, "resolver") },
      },
      logger: silentLogger,
      clock,
    });
    await using _stopped = { [Symbol.asyncDispose]: () => proxy.stop() };
    const pid = /"pid":(\d+)/.exec(readFileSync(`${socketPath}.log`, "utf8"))?.[1];
    const cluster = new DiscoveryFixture();
    const send = () => proxy.setTable(indexTable(plan({ names: cluster.table() })), { signal });
    const megabytes = () => {
      return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024;
    };
    await send();
    const before = megabytes();
    // Deploy thirty projects in sequence.
    for (let i = 0; i < 300; i += 1) {
      const [project, name] = [`p${Math.floor(i / 10)}`, `s${i}x`];
      cluster.add(`${project}/${name}`, ["n1", "n2", "n3"]);
      for (const slot of [1, 2, 3])
        cluster.setNetwork(`${project}${name}${slot}`, {
          tcp: [80, 9_000 + (i % 40)],
          udp: i % 10 === 0 ? [53] : [],
        });
      if (i % 10 === 9) await send();
    }
    t.strictSame([proxy.discovery.get()?.way, proxy.discovery.get()?.problems], ["nftables", []]);
    await until(() => megabytes() - before < 30, "earlier tables are garbage collected").catch(
      () => undefined,
    );
    const added = megabytes() - before;
    t.ok(added < 30, `${added.toFixed(1)} MB more than ${before.toFixed(1)}`);
  },
);
