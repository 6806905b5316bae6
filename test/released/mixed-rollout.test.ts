// Rolling updates under load, while a cluster is upgraded from the previous release node by node.

import { rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t, { type Test } from "tap";
import { DemoNode, request, skein } from "../../scripts/demo/cluster.ts";
import { makeDirectories } from "../../scripts/demo/image.ts";
import type { NodeView } from "../../src/api/contract/index.ts";
import { assert, messageOf } from "../../src/lib/index.ts";
import { clusterDirectory, startCluster, untilReady } from "../e2e/process-cluster.ts";
import { until } from "../until.ts";
import { previousRelease, requireRelease } from "./release.ts";

const port = 18_157;
const timeout = 600_000;

t.test("rolling updates in a cluster of old and upgraded nodes", { timeout }, async (t) => {
  const directory = clusterDirectory(t);
  const released = requireRelease(directory, previousRelease);
  const images = makeDirectories(directory);
  const programOf = (name: string) => join(directory, `skein-${name}`);
  const create = (number: number) => {
    const [name, address] = [`n${number}`, `127.0.157.${number}`];
    symlinkSync(released, programOf(name));
    const [program, flags] = [[programOf(name)], ["--timing=lan"]];
    return new DemoNode({ name, address, directory, runtime: "process", program, flags });
  };
  const nodes = [create(1), create(2), create(3)] as const;
  const [n1, n2, n3] = nodes;

  async function restart(node: DemoNode, program?: string): Promise<void> {
    await node.stop("SIGTERM");
    if (program !== undefined) {
      rmSync(programOf(node.name));
      symlinkSync(program, programOf(node.name));
    }
    await node.start(undefined);
    await untilReady(nodes);
  }

  /** Restarts leaders until one of these nodes leads. */
  async function moveLeadershipTo(...candidates: readonly DemoNode[]): Promise<void> {
    await until("the leadership has moved", async () => {
      const views = await n1.get<readonly NodeView[]>("/v1/nodes");
      const name = views?.find(({ role }) => role === "leader")?.name;
      const leader = nodes.find((node) => node.name === name);
      if (leader === undefined) return false;
      if (candidates.includes(leader)) return true;
      await restart(leader);
      return false;
    });
  }

  async function up(node: DemoNode, version: number, monitor = "1s"): Promise<void> {
    const file = join(directory, "compose.yaml");
    const web = {
      image: images[version - 1],
      ports: [`${port}:8080`],
      // Also the drain timeout: a lost route confirmation keeps an old replica beyond the test.
      stop_grace_period: "10m",
      deploy: { replicas: 3, update_config: { order: "start-first", monitor } },
    };
    writeFileSync(file, JSON.stringify({ name: "shop", services: { web } }));
    const { status, stderr } = await node.skein("up", "-f", file);
    assert(status === 0, stderr);
    await until("the old replicas are gone", async () => {
      return (await node.get<readonly unknown[]>("/v1/tasks"))?.length === 3;
    });
  }

  async function expectNoFailure(t: Test, update: Promise<unknown>): Promise<void> {
    const get = ({ address }: DemoNode) => request({ host: address, port }).catch(messageOf);
    const ended = update.then(() => true);
    const bodies: string[] = [];
    do bodies.push(...(await Promise.all(nodes.map(get))));
    while (!(await Promise.race([ended, sleep(20)])));
    const versions = new Set(bodies.map((body) => body.replace(/ on port \d+$/, "")));
    t.strictSame([...versions].sort(), ["version 1", "version 2"]);
  }

  await startCluster(nodes);
  await up(n1, 1);

  await t.test("no request fails under an old leader", async (t) => {
    await restart(n2, skein);
    await moveLeadershipTo(n1, n3);
    await expectNoFailure(t, up(n2, 2));
  });

  await t.test("no request fails under an upgraded leader", async (t) => {
    await restart(n3, skein);
    await moveLeadershipTo(n2, n3);
    await expectNoFailure(t, up(n1, 1));
  });

  await t.test("no request fails while the last node is upgraded", async (t) => {
    await expectNoFailure(t, Promise.all([up(n2, 2, "5s"), restart(n1, skein)]));
  });
});
