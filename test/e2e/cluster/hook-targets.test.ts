import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { untilValue } from "../../until.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

type HookInput = Record<"nodes" | "targets", { name: string }[]>;

const manifest = `name: shop
services:
  web:
    image: sleep
    command: ["600"]
    x-ingress: ["shop.localhost:80"]
`;

t.test(
  "a node that cannot open its HTTP port leaves the firewall hook's targets",
  { timeout: 300_000 },
  async (t) => {
    const directory = clusterDirectory(t);
    const hook = join(directory, "hook");
    writeFileSync(hook, '#!/bin/sh\ncat >"$0.new" && mv "$0.new" "$0.json"\n', { mode: 0o755 });
    const readLastCall = () => {
      if (!existsSync(`${hook}.json`)) return undefined;
      const { nodes, targets }: HookInput = JSON.parse(readFileSync(`${hook}.json`, "utf8"));
      return {
        nodes: nodes.map(({ name }) => name).join(),
        targets: targets.map(({ name }) => name).join(),
      };
    };
    const untilTargets = (names: string) =>
      untilValue(`the targets are ${names}`, readLastCall, ({ targets }) => targets === names, {
        timeoutMs: 60_000,
      });
    const createNode = (number: number, flags: readonly string[] = []) =>
      new DemoNode({
        name: `n${number}`,
        address: `127.0.119.${number}`,
        directory,
        runtime: "process",
        flags,
      });
    const first = createNode(1, [`--firewall-hook=${hook}`]);
    const second = createNode(2);

    const otherProgram = createServer().listen(8080, second.address).unref();
    await once(otherProgram, "listening");
    await startCluster([first, second]);
    await untilTargets("n1,n2");

    // A closed port counts only once there are routes.
    const file = join(directory, "compose.yaml");
    writeFileSync(file, manifest);
    t.has(await first.skein("up", "--no-wait", "--file", file), { status: 0 });
    const { nodes } = await untilTargets("n1");
    t.equal(nodes, "n1,n2", "the firewall still admits it");

    otherProgram.close();
    await untilTargets("n1,n2");
  },
);
