import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { shell } from "../one-node.ts";
import { startCluster } from "../process-cluster.ts";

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
  const n1 = new DemoNode({ name: "n1", address: `${network}.1`, directory, runtime: "docker" });
  const n2 = new DemoNode({ name: "n2", address: `${network}.2`, directory, runtime: "process" });
  t.teardown(async () => {
    await n1.skein("down", "-n", "shop");
    await Promise.all([n1.remove(), n2.remove()]);
  });
  await startCluster([n1, n2]);
  const up = async (version: string) => {
    const file = join(directory, "compose.json");
    writeFileSync(file, JSON.stringify({ name: "shop", services: services(version) }));
    const { status, stderr } = await n1.skein("up", "-f", file);
    if (status !== 0) throw new Error(stderr);
  };
  return { n1, n2, directory, up };
}
