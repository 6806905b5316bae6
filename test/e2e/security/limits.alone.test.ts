// The limits on tokens and on replicated state, with three real daemons on loopback.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import t from "tap";
import { parse } from "yaml";
import { capture, DemoNode, skein } from "../../../scripts/demo/cluster.ts";
import type { CreatedToken, StatusView } from "../../../src/api/contract/index.ts";
import { defaultLimits } from "../../../src/model/state/limits/limits.ts";
import { until } from "../../until.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

const accounts = "/api/v1/namespaces/noisy/serviceaccounts";

/** A client for the namespace `noisy` that ignores `Retry-After`. */
async function connectNoisyClient(node: DemoNode) {
  const config = parse((await node.skein("kubeconfig", "-n", "noisy")).stdout);
  const position = config.clusters.findIndex(({ cluster }: { cluster: { server: string } }) =>
    cluster.server.includes(node.address),
  );
  const { cluster } = config.clusters[position];
  const agent = new Agent({
    keepAlive: true,
    ca: Buffer.from(cluster["certificate-authority-data"], "base64"),
    servername: cluster["tls-server-name"],
  });
  const headers = {
    authorization: `Bearer ${config.users[position].user.token}`,
    "content-type": "application/json",
    "user-agent": "test",
  };
  async function open(path: string, body?: object): Promise<IncomingMessage> {
    const method = body ? "POST" : "GET";
    const sent = request({ host: node.address, port: 7946, path, method, headers, agent });
    const [response] = await once(sent.end(JSON.stringify(body)), "response");
    return response.resume();
  }
  return { open, [Symbol.dispose]: () => agent.destroy() };
}

t.test("limits", { timeout: 500_000 }, async (t) => {
  const directory = clusterDirectory(t);
  const createNode = (number: number) =>
    new DemoNode({
      name: `n${number}`,
      address: `127.0.143.${number}`,
      directory,
      runtime: "process",
      // The default of real clusters. That of tests elects after 300 ms.
      flags: ["--timing=lan"],
    });
  const first = createNode(1);
  const others = [createNode(2), createNode(3)];
  const nodes = [first, ...others];
  await startCluster(nodes);
  const { leader: leaderName, term } = await first.json<StatusView>("status");
  const leader = nodes.find(({ name }) => name === leaderName);
  if (leader === undefined) throw new Error("The cluster has no leader.");
  const { token } = await leader.json<CreatedToken>(
    "token",
    "create",
    "--role=deploy",
    "-n",
    "shop",
  );
  const asTenant = (...args: readonly string[]) =>
    capture(skein, ["--host", `${leader.address}:7946`, ...args], { env: { SKEIN_TOKEN: token } });
  const deploy = (name: string) => {
    const service = {
      image: "/bin/sleep",
      command: ["600"],
      environment: { TEXT: "x".repeat(5_000) },
      deploy: { update_config: { monitor: "1ms" } },
    };
    const path = join(directory, "compose.yaml");
    writeFileSync(path, JSON.stringify({ name: "shop", services: { [name]: service } }));
    return asTenant("up", "-f", path);
  };

  await t.test(
    "a full namespace refuses more, but can be emptied and restored",
    { timeout: 200_000 },
    async (t) => {
      const backup = join(directory, "backup.json");
      t.has(await deploy("web"), { status: 0 });
      t.match(await leader.skein("ns", "limits", "--namespace-size=4k"), {
        stdout: /may hold 4 KiB/,
      });
      t.match(await deploy("api"), { stderr: /Namespace shop would hold/ });
      t.match(await asTenant("ns", "limits", "--namespace-size=1g"), { stderr: /admin/ });
      t.has(await leader.skein("backup", backup, "--no-secrets"), { status: 0 });
      t.has(await asTenant("down", "-y", "-n", "shop"), { status: 0 });
      t.match(await leader.skein("restore", backup), {
        status: 0,
        stderr: /raised the namespace size limit/,
      });
      t.has(await leader.skein("ns", "limits", "--namespace-size=32m"), { status: 0 });
    },
  );

  await t.test(
    "while one token floods the leader, another deploys, with no election",
    { timeout: 300_000 },
    async (t) => {
      using noisy = await connectNoisyClient(leader);
      await noisy.open("/api/v1/namespaces", { metadata: { name: "noisy" } });
      const watch = async () =>
        (await noisy.open("/api/v1/namespaces/noisy/pods?watch=1")).statusCode;
      const watches = new Set<number | undefined>();
      for (let opened = 0; opened < defaultLimits.streams; opened += 1) watches.add(await watch());
      t.strictSame([...watches], [200]);
      t.equal(await watch(), 429);

      const large = { metadata: { generateName: "a-", annotations: { a: "x".repeat(200_000) } } };
      const senders = [
        () => noisy.open("/v1/status"),
        () => noisy.open("/v1/services"),
        () => noisy.open(accounts),
        () => noisy.open(accounts, large),
      ];
      const statuses = new Set<number | undefined>();
      let isFlooding = true;
      const flood = async (send: () => Promise<IncomingMessage>) => {
        while (isFlooding) {
          const response = await send();
          statuses.add(response.statusCode);
          await once(response, "close");
        }
      };
      const floods = Promise.all(
        senders.flatMap((send) => Array.from({ length: 10 }, () => flood(send))),
      );
      try {
        t.has(await deploy("during-burst"), { status: 0 });
        // A slow host may not reach the default rate.
        t.has(await leader.skein("token", "limits", "--rate=20"), { status: 0 });
        await until("the flood is refused", async () => statuses.has(429));
        t.has(await deploy("during-refusals"), { status: 0 });
      } finally {
        isFlooding = false;
        await floods;
      }
      // The namespace may have filled up.
      statuses.delete(403);
      t.strictSame([...statuses].sort(), [200, 201, 429]);
      for (const node of nodes)
        t.has(await node.get<StatusView>("/v1/status"), { leader: leaderName, term });
    },
  );
});
