import { setTimeout as sleep } from "node:timers/promises";
import tls from "node:tls";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { CreatedToken, NodeView, StatusView } from "../../../src/api/contract/index.ts";
import { decodeToken } from "../../../src/transport/index.ts";
import { until } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster, untilReady } from "../process-cluster.ts";

/** Tests node certificate renewal on real daemons, with lifetimes of seconds instead of months. */

const lifetimeMs = 15_000;
const flags = [`--certificate-lifetime=${lifetimeMs / 1_000}s`];

function open(address: string): tls.TLSSocket {
  const [port, ALPNProtocols] = [7946, ["http/1.1"]];
  const socket = tls.connect({ host: address, port, ALPNProtocols, rejectUnauthorized: false });
  socket.on("error", () => undefined);
  return socket;
}

/** Returns the serial number and expiry of the certificate that a node presents. */
async function fetchCertificate(address: string): Promise<{ serial: string; untilMs: number }> {
  const socket = open(address);
  await new Promise((resolve) => socket.once("secureConnect", resolve));
  const { serialNumber, valid_to } = socket.getPeerCertificate();
  socket.destroy();
  return { serial: serialNumber, untilMs: Date.parse(valid_to) };
}

t.test("certificates are renewed in place", { timeout: 200_000 }, async (t) => {
  const directory = shortDirectory(t);
  const [n1, n2] = [1, 2].map(
    (number) =>
      new DemoNode({
        ...{ name: `n${number}`, address: `127.0.93.${number}`, directory },
        ...{ runtime: "process", flags },
      }),
  );
  if (n1 === undefined || n2 === undefined) throw new Error("expected two nodes");
  t.teardown(async () => {
    await Promise.all([n1.remove(), n2.remove()]);
  });
  await startCluster([n1, n2]);
  const admin = decodeToken(
    (await n1.json<CreatedToken>("token", "create", "--role", "admin")).token,
  );
  const bearer = `${admin.tokenId}.${admin.secret}`;

  // One connection that stays open all the time, through the proxies of both.
  const kept = open(n2.address);
  t.teardown(() => kept.destroy());
  await new Promise((resolve) => kept.once("secureConnect", resolve));
  let responses = 0;
  kept.on("data", (chunk: Buffer) => {
    if (chunk.toString("latin1").startsWith("HTTP/1.1 200")) responses += 1;
  });
  let isClosed = false;
  kept.on("close", () => {
    isClosed = true;
  });

  const seen = new Map<DemoNode, Set<string>>([
    [n1, new Set()],
    [n2, new Set()],
  ]);
  const startedAt = performance.now();
  let requests = 0;
  while (performance.now() - startedAt < 3 * lifetimeMs) {
    for (const node of [n1, n2]) {
      const { serial, untilMs } = await fetchCertificate(node.address);
      seen.get(node)?.add(serial);
      if (untilMs <= Date.now()) t.fail(`${node.name} presents an expired certificate`);
    }
    kept.write(`GET /v1/status HTTP/1.1\r\nhost: x\r\nauthorization: Bearer ${bearer}\r\n\r\n`);
    requests += 1;
    await sleep(500);
  }
  for (const [node, serials] of seen) {
    t.comment(`${node.name} presented ${serials.size} certificates in three lifetimes`);
    t.ok(serials.size >= 4, `${node.name} renewed its certificate repeatedly`);
  }
  t.notOk(isClosed, "an open connection stays");
  t.ok(responses >= requests - 1, `${responses} responses to ${requests} requests on it`);
  const nodes = (await n1.get<NodeView[]>("/v1/nodes")) ?? [];
  t.strictSame(
    nodes.map(({ name, status }) => [name, status]),
    [
      ["n1", "ready"],
      ["n2", "ready"],
    ],
  );
  const { warnings = [] } = (await n2.get<StatusView>("/v1/status")) ?? {};
  const otherWarnings = warnings.filter((line) => !line.includes("a write to the replicated log"));
  t.strictSame(otherWarnings, [], "no warnings, except for a slow disk");

  await t.test("nodes reconnect after downtime longer than the certificate lifetime", async (t) => {
    await n1.stop("SIGTERM");
    await n2.stop("SIGTERM");
    await sleep(lifetimeMs + 1_000);
    await Promise.all([n1.start(undefined), n2.start(undefined)]);
    await untilReady([n1, n2]);
    const areValid = async () => {
      const ends = await Promise.all([n1, n2].map(({ address }) => fetchCertificate(address)));
      return ends.every(({ untilMs }) => untilMs > Date.now());
    };
    await t.resolves(until("both present a valid certificate", areValid, { timeoutMs: 30_000 }));
  });
});
