// Rolling updates under load, rollbacks and restores, while a cluster of 0.6 is upgraded node by node.

import { rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t, { type Test } from "tap";
import { DemoNode, request, skein } from "../../scripts/demo/cluster.ts";
import { makeDirectories } from "../../scripts/demo/image.ts";
import type { NodeView } from "../../src/api/contract/index.ts";
import { assert, messageOf } from "../../src/lib/index.ts";
import { minClusterVersion } from "../../src/model/state/fsm/upgrade-path.ts";
import { maxClusterVersion } from "../../src/model/state/index.ts";
import { clusterDirectory, startCluster, untilReady } from "../e2e/process-cluster.ts";
import { until } from "../until.ts";
import { connectTo, prepareChanges } from "./mixed-changes.ts";
import { previousRelease, requireRelease } from "./release.ts";

const port = 18_157;
const timeout = 900_000;

t.test("changes in a cluster of 0.6 and 0.7", { timeout }, async (t) => {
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

  function findLeader(): Promise<DemoNode> {
    return until("there is a leader", async () => {
      const views = await n1.get<readonly NodeView[]>("/v1/nodes");
      const name = views?.find(({ role }) => role === "leader")?.name;
      return nodes.find((node) => node.name === name);
    });
  }

  /** Restarts leaders until one of these nodes leads. */
  async function moveLeadershipTo(...candidates: readonly DemoNode[]): Promise<void> {
    await until("the leadership has moved", async () => {
      const leader = await findLeader();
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
      return (await node.get<readonly unknown[]>("/v1/tasks?namespace=shop"))?.length === 3;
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

  async function readClusterVersion(): Promise<number> {
    const { client, signal } = connectTo(n1);
    const request = { params: { node: n1.name }, body: { kind: "look" }, signal } as const;
    return (await client.call("askUpgrade", request)).rulesInForce;
  }

  /** Makes changes with the CLIs of both releases, through each of these nodes. */
  async function expectSameState(t: Test, through: readonly DemoNode[]): Promise<void> {
    for (const node of through) {
      for (const program of [released, skein]) await checkChanges(t, { program, node });
    }
  }

  await startCluster(nodes);
  const checkChanges = await prepareChanges({ program: released, node: n1 }, directory, {
    images,
    nodes,
  });
  await up(n1, 1);

  await t.test("no request fails under a leader of 0.6", async (t) => {
    await restart(n2, skein);
    await moveLeadershipTo(n1, n3);
    await expectNoFailure(t, up(n2, 2));
  });

  await t.test("all nodes apply the same changes under a leader of 0.6", async (t) => {
    await expectSameState(t, [n1, n2]);
    t.not(await findLeader(), n2);
  });

  await t.test("no request fails under a leader of 0.7", async (t) => {
    await restart(n3, skein);
    await moveLeadershipTo(n2, n3);
    await expectNoFailure(t, up(n1, 1));
  });

  await t.test("all nodes apply the same changes under a leader of 0.7", async (t) => {
    await expectSameState(t, [n1, n2]);
    t.not(await findLeader(), n1);
    t.equal(await readClusterVersion(), minClusterVersion);
  });

  await t.test("no request fails while the last node is upgraded", async (t) => {
    await expectNoFailure(t, Promise.all([up(n2, 2, "5s"), restart(n1, skein)]));
  });

  await t.test("all nodes apply the same changes after the raise", async (t) => {
    await until("the raise", async () => (await readClusterVersion()) === maxClusterVersion);
    await expectSameState(t, [n1]);
  });
});
