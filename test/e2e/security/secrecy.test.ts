import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** Captures all traffic between one node and the others, and searches it for markers. */

const skip =
  testHostsUnavailable() ?? (spawnSync("which", ["tcpdump"]).status !== 0 && "needs tcpdump");
const numbers = [1, 2, 3];
/** Lower case, so that it is a service's name too. */
const marker = "needle4711";

t.test("traffic between nodes is encrypted", { skip, timeout: 300_000 }, async (t) => {
  await using hosts = await TestHosts.start(3);
  const watch = new ClusterObserver(t, hosts, numbers);
  const directory = shortDirectory(t);
  const composeFile = join(directory, "compose.yaml");
  const serve = `echo log-${marker}; echo $$(hostname) $$VERSION > /www/index.html; exec httpd -f -p 80 -h /www`;
  writeFileSync(
    composeFile,
    `name: shop
services:
  ${marker}:
    image: skein-test/web:1
    command: ["sh", "-c", "${serve}"]
    environment: { VERSION: "${marker}" }
    ports: ["8080:80"]
    deploy: { replicas: 3 }
  ${marker}-nowhere:
    image: skein-test/web:1
    deploy: { placement: { constraints: ["node.labels.disk == ${marker}"] } }
`,
  );

  /** Captures the traffic between host 2 and the other hosts, until stopped. */
  async function capture(name: string): Promise<() => Promise<Buffer>> {
    const file = join(directory, `${name}.pcap`);
    const logFile = join(directory, `${name}.log`);
    const others = `host ${hosts.address(1)} or host ${hosts.address(3)}`;
    const command = [
      "tcpdump",
      "--immediate-mode",
      "-i",
      "eth0",
      "-Z",
      "root",
      "-s",
      "0",
      "-U",
      "-w",
      file,
      others,
    ];
    const child = hosts.spawn(2, command, { logFile });
    await watch.until("the capture runs", 10_000, () => {
      return existsSync(logFile) && readFileSync(logFile, "utf8").includes("listening on");
    });
    return async () => {
      const ended = new Promise((resolve) => child.once("exit", resolve));
      hosts.exec(2, ["pkill", "-INT", "-f", file]);
      await ended;
      return readFileSync(file);
    };
  }

  const stop = await capture("cluster");
  const secrets: string[] = [];
  await t.test("the marker passes through gossip, Raft, container logs and requests", async (t) => {
    await watch.startCluster({ members: [1] });
    const token = await watch.joinCluster([1], [2, 3]);
    secrets.push(token, token.split(".").at(-1) ?? token);
    const up = await hosts.skein(1, "up", "--no-wait", "-f", composeFile);
    t.equal(up.status, 0, up.stderr);
    await watch.until("three replicas run", 60_000, () => watch.allContainers().length === 3);
    await watch.until("every node knows by gossip why the other cannot run", 20_000, async () => {
      const from = (await watch.leader(2)) === 2 ? 1 : 2;
      const list = await hosts.skeinJson<ServiceView[]>(from, "ls");
      return JSON.stringify(list).includes(`node.labels.disk == ${marker}`);
    });
    await watch.until("all three replicas respond through host 1", 30_000, async () => {
      const target = { host: hosts.address(1), port: 8080 };
      const responses = await hosts.request([target], 12);
      const bodies = responses.map(({ body }) => body ?? "");
      return bodies.every((body) => body.includes(marker)) && new Set(bodies).size === 3;
    });
    const logs = await hosts.skein(1, "logs", "-n", "shop", marker);
    t.equal(logs.stdout.split(`log-${marker}`).length - 1, 3, "logs from all three nodes");
  });

  const captured = await stop();
  t.comment(`${captured.byteLength} bytes captured`);
  t.ok(captured.byteLength > 100_000, "the capture has enough traffic");
  t.notOk(captured.includes(marker), "the capture does not contain the marker");
  for (const secret of secrets)
    t.notOk(captured.includes(secret), "the capture contains no join token");

  await t.test("control: the capture detects plaintext", async (t) => {
    const stopControl = await capture("control");
    const { status, stdout } = hosts.exec(1, [
      ...["busybox", "wget", "-q", "-O", "-"],
      `http://${hosts.address(2)}:8080/`,
    ]);
    t.equal(status, 0);
    t.match(stdout, marker);
    t.ok((await stopControl()).includes(marker));
  });
});
