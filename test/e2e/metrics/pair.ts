import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Test } from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { shell } from "../one-node.ts";

const on = (node: string) => ({
  placement: { constraints: [`node.hostname == ${node}`] },
  update_config: { monitor: "0s" },
});

/** A process on `n2` that serves `shop.test`, and a CPU-bound container on `n1`. */
function services(version: string) {
  const web = {
    image: process.execPath,
    command: [join(import.meta.dirname, "app.mjs")],
    environment: { VERSION: version },
    "x-ingress": [{ host: "shop.test", port: 80, tls: "off" }],
    "x-healthcheck": { tcp: ":80", interval: "1s", start_period: "1m" },
    stop_grace_period: "1s",
    deploy: { ...on("n2"), resources: { reservations: { cpus: "0.2", memory: "64M" } } },
  };
  const busy = {
    image: testImage,
    ...shell("trap exit TERM; held=$(head -c 4000000 /dev/zero | tr '\\0' x); while :; do :; done"),
    cpus: "0.1",
    mem_limit: "64m",
    stop_grace_period: "1s",
    deploy: on("n1"),
  };
  return { web, busy };
}

/** Starts `n1` with Docker and `n2` with the process runtime, at `NETWORK.1` and `.2`. */
export async function startPair(t: Test, network: string) {
  // Created first so that it is removed last, since it holds the sockets.
  const directory = shortDirectory(t);
  const started: DemoNode[] = [];
  t.teardown(async () => {
    await started[0]?.skein("down", "-n", "shop");
    await Promise.all(started.map((node) => node.remove()));
  });
  const start = async (runtime: string, join?: Parameters<DemoNode["start"]>[0]) => {
    const number = started.length + 1;
    const address = `${network}.${number}`;
    const node = new DemoNode({ name: `n${number}`, address, directory, runtime });
    started.push(node);
    await node.start(join);
    return node;
  };
  const n1 = await start("docker");
  const token = (await n1.skein("token", "create")).stdout.trim();
  const n2 = await start("process", { seed: `${network}.1:7946`, token });
  const up = async (version: string) => {
    const file = join(directory, "compose.json");
    writeFileSync(file, JSON.stringify({ name: "shop", services: services(version) }));
    const { status, stderr } = await n1.skein("up", "-f", file);
    if (status !== 0) throw new Error(stderr);
  };
  return { n1, n2, directory, up };
}

/**
 * Polls until the value satisfies `holds`. Metrics are sampled on a timer, so there is no event to
 * await.
 */
export async function eventually<T>(
  read: () => Promise<T | undefined>,
  holds: (value: T) => unknown,
): Promise<T> {
  const deadline = performance.now() + 120_000;
  for (;;) {
    const value = await read();
    if (value !== undefined && holds(value)) return value;
    if (performance.now() > deadline) throw new Error(`not ${holds}: ${JSON.stringify(value)}`);
    await sleep(500);
  }
}
