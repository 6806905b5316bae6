// The files that the CLI writes for other clients, on a node whose advertised address is private.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { parse } from "yaml";
import { printKubeconfig } from "../../../src/cli/commands/cluster/kubeconfig.ts";
import { prometheus } from "../../../src/cli/commands/observe/prometheus.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { anyNodeName } from "../../../src/lib/server-names.ts";
import { encodeToken } from "../../../src/transport/token.ts";
import { createCredentials, self, startTlsListener } from "../../api/tls-listener.ts";
import { matchWhole } from "../../match-whole.ts";
import { quietSession } from "../views.ts";

const credentials = await createCredentials("c1");
/** Nothing listens at these. */
const [closedAddress, otherAddress] = ["127.0.0.1:1", "127.0.0.1:2"];

/** Returns a session that is connected to n1 through `host`, and what it prints. */
function connectThrough(t: Test, host: string, advertised = closedAddress) {
  const trust = { caPem: credentials.caPem, serverName: anyNodeName };
  const nodes = [
    { id: self, name: "n1", address: advertised },
    { id: "other", name: "n2", address: otherAddress },
  ];
  const token = encodeToken({
    clusterId: "c1",
    role: "admin",
    expiresAtMs: 1,
    clusterPublicKey: credentials.clusterPublicKey,
    caFingerprint: "0".repeat(64),
    tokenId: "a1",
    secret: "x".repeat(43),
  });
  const responses: Record<string, unknown> = {
    apiEndpoints: { cluster: "prod", ...trust, nodes },
    scraping: { ...trust, addresses: [otherAddress, advertised] },
    createToken: { token, role: "admin", expiresAt: "2030-01-01T00:00:00Z" },
  };
  const client = {
    transport: { currentHost: () => host },
    call: async (route: string) => responses[route],
  } as unknown as Session["client"];
  const printed: string[] = [];
  const session = quietSession(client, {
    workingDirectory: t.testdir(),
    // Without `ssh` on the path, no configuration of this host applies.
    environment: { PATH: "/nonexistent" },
    print: (text) => void printed.push(text),
  });
  return { session, printed };
}

async function kubeconfigServers(t: Test, host: string, advertised?: string) {
  const { session, printed } = connectThrough(t, host, advertised);
  await printKubeconfig(session, { role: "admin", namespaces: [] });
  const config: {
    readonly "current-context": string;
    readonly clusters: readonly { name: string; cluster: { server: string } }[];
  } = parse(printed.join(""));
  t.equal(config["current-context"], "prod-n1");
  return Object.fromEntries(config.clusters.map(({ name, cluster }) => [name, cluster.server]));
}

async function scrapeJob(t: Test, host: string, advertised?: string) {
  const { session } = connectThrough(t, host, advertised);
  await prometheus(session, ".", { ttl: "1d" });
  return parse(readFileSync(join(session.workingDirectory, "skein-job.yaml"), "utf8"))[0];
}

const listen = (t: Test) => startTlsListener(t, credentials, "/nonexistent/api.sock");

t.test("a kubeconfig begins with the address that the CLI used", async (t) => {
  t.strictSame(await kubeconfigServers(t, "203.0.113.1"), {
    "prod-n1": "https://203.0.113.1:7946",
    "prod-n1@127.0.0.1": `https://${closedAddress}`,
    "prod-n2": `https://${otherAddress}`,
  });
});

for (const host of [closedAddress, "/run/skein/skein.sock", "ssh://127.0.0.2"]) {
  t.test(`through ${host}, a kubeconfig has only the advertised addresses`, async (t) => {
    t.strictSame(await kubeconfigServers(t, host), {
      "prod-n1": `https://${closedAddress}`,
      "prod-n2": `https://${otherAddress}`,
    });
  });
}

t.test("the SSH host is used if the node's cluster port responds there", async (t) => {
  const { host, port } = await listen(t);
  const servers = await kubeconfigServers(t, `ssh://root@${host}:2222`, `n1.invalid:${port}`);
  t.equal(servers["prod-n1"], `https://${host}:${port}`);
});

t.test("a scrape job discovers and scrapes at the address that the CLI used", async (t) => {
  matchWhole(t, await scrapeJob(t, "203.0.113.1"), {
    http_sd_configs: [
      { url: "https://203.0.113.1:7946/" },
      { url: otherAddress },
      { url: closedAddress },
    ],
    relabel_configs: [{ regex: "127\\.0\\.0\\.1:1", replacement: "203.0.113.1:7946" }],
  });
});

t.test("a scrape job keeps an advertised address that responds", async (t) => {
  const { host, port } = await listen(t);
  const job = await scrapeJob(t, "203.0.113.1", `${host}:${port}`);
  t.equal(job.relabel_configs, undefined);
});
