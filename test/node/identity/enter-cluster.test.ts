import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import t from "tap";
import { seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { enterCluster } from "../../../src/node/identity/enter-cluster.ts";
import { formatAddress, readSettings } from "../../../src/node/settings.ts";
import { startProxyClient } from "../../../src/proxy/io/control/proxy-client.ts";
import { encodeToken } from "../../../src/transport/index.ts";
import { caFingerprint, loadCredentials } from "../../../src/transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../../../src/transport/io/pki/identity.ts";
import { configuration, shortDirectory } from "../../proxy/fixtures/harness.ts";

async function enter(dataDir: string, port: number, flags: Readonly<Record<string, string>> = {}) {
  const listen = formatAddress({ host: "127.0.0.1", port });
  return await enterCluster({
    settings: readSettings({ name: "n1", dataDir, listen, ...flags }, {}),
    identity: await loadOrCreateIdentity(dataDir),
    clock: systemClock,
    random: seededRandom(1),
    logger: silentLogger,
    signal: AbortSignal.timeout(10_000),
  });
}

t.test("a node whose port is taken neither joins nor creates a cluster", async (t) => {
  const dataDir = shortDirectory(t);
  const other = createServer().listen(0, "127.0.0.1");
  t.teardown(() => other.close());
  await once(other, "listening");
  const address = other.address();
  if (address === null || typeof address === "string") throw new Error("no port");
  const { port } = address;
  const isTaken = { code: "port_taken", message: /is taken by another process/ };
  await t.rejects(enter(dataDir, port, { join: "127.0.0.1:1", token: "none" }), isTaken);
  await t.rejects(enter(dataDir, port), isTaken);
  t.equal(loadCredentials(dataDir), undefined);
  other.close();
  t.match(await enter(dataDir, port), { kind: "created", isFounder: true });
  const again = await enter(dataDir, port);
  t.match(
    again,
    { kind: "resumed", isFounder: true },
    "it stays the founder, however far the first start got",
  );
});

t.test("the token is needed only to join, not to resume", async (t) => {
  const dataDir = shortDirectory(t);
  const tokenFile = join(dataDir, "token");
  const flags = { join: "127.0.0.1:1", tokenFile };
  const isMissing = { code: "usage", message: /--token-file: .*token/ };
  await t.rejects(enter(dataDir, 0, flags), isMissing);
  const { credentials } = await enter(dataDir, 0);
  t.match(await enter(dataDir, 0, flags), { kind: "resumed" }, "deleted");
  writeFileSync(tokenFile, "skein1_cut off");
  t.match(await enter(dataDir, 0, flags), { kind: "resumed" }, "damaged");
  const { clusterPublicKey, caPem } = credentials;
  const pins = { clusterPublicKey, caFingerprint: caFingerprint(caPem), expiresAtMs: 1 };
  const token = { ...pins, role: "node", tokenId: "a1", secret: "s".repeat(32) } as const;
  writeFileSync(tokenFile, encodeToken({ ...token, clusterId: "another" }));
  const isOther = { code: "usage", message: /the token is for cluster another/ };
  await t.rejects(enter(dataDir, 0, flags), isOther, "a token for another cluster is rejected");
});

t.test("a former member's proxy is stopped to free the port", async (t) => {
  const dataDir = shortDirectory(t);
  const settings = await configuration("n1");
  const main = fileURLToPath(new URL("../../proxy/fixtures/proxy-main.ts", import.meta.url));
  const socketPath = join(dataDir, "proxy.sock");
  const proxy = await startProxyClient({
    socketPath,
    command: [process.execPath, main, socketPath],
    configuration: settings,
    logger: silentLogger,
    clock: systemClock,
  });
  await proxy.detach();
  t.match(await enter(dataDir, settings.edgePort), { kind: "created" });
});
