// The changes that a cluster must take during a rolling upgrade, and the check that its nodes agree.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { capture, type DemoNode } from "../../scripts/demo/cluster.ts";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import { assert } from "../../src/lib/index.ts";
import { parseValid } from "../compose/parse.ts";
import { allowedMs, untilValue } from "../until.ts";

/** A release's CLI, and the node whose daemon it uses. */
type Caller = { readonly program: string; readonly node: DemoNode };

export function connectTo({ socketPath }: DemoNode) {
  const signal = AbortSignal.timeout(Math.ceil(allowedMs(300_000)));
  return { client: createApiClient(socketTransport(socketPath)), signal };
}

const namespace = "site";

/** A project with the settings that 0.6 has added, which a CLI must not leave out. */
function describeProject(images: { readonly web: string; readonly db: string }): string {
  const web = {
    image: images.web,
    // Its default port is on every address, where the proxies of other tests may listen.
    environment: { PORT: "0" },
    restart: "on-failure:3",
    deploy: { endpoint_mode: "dnsrr", update_config: { monitor: "0s" } },
  };
  const db = {
    image: images.db,
    ports: ["0.0.0.0:18158:5432"],
    volumes: ["data:/var/lib/postgresql/data"],
    deploy: { replicas: 0, update_config: { failure_action: "rollback" } },
  };
  return JSON.stringify({ name: namespace, services: { db, web }, volumes: { data: {} } });
}

async function run({ program, node }: Caller, ...args: readonly string[]): Promise<void> {
  const { status, stderr } = await capture(program, args, { env: { SKEIN_HOST: node.socketPath } });
  assert(status === 0, `${program} ${args.join(" ")} on ${node.name}: ${stderr}`);
}

/**
 * Leaves a backup of a project in an otherwise empty cluster. Returns a check that restores the
 * project, deploys it, rolls it back, compares the nodes' states, and removes it again.
 */
export async function prepareChanges(
  creator: Caller,
  directory: string,
  {
    images,
    nodes,
  }: { readonly images: readonly [string, string]; readonly nodes: readonly DemoNode[] },
) {
  const [file, backup] = [join(directory, "site.yaml"), join(directory, "backup.json")];
  const saved = describeProject({ web: images[0], db: images[0] });
  const updated = describeProject({ web: images[1], db: images[0] });
  writeFileSync(file, saved);
  await run(creator, "up", "-f", file);
  await run(creator, "backup", backup, "--no-secrets");
  await run(creator, "down", "-f", file, "--yes");
  writeFileSync(file, updated);

  return async function checkChanges(t: Test, caller: Caller): Promise<void> {
    const { client, signal } = connectTo(caller.node);
    const readSpecs = async () => {
      const services = await client.call("listServices", { query: { namespace }, signal });
      return services.map(({ spec }) => spec);
    };
    t.strictSame(await readSpecs(), []);
    await run(caller, "restore", backup);
    t.strictSame(await readSpecs(), parseValid(saved).services, "a restore");

    await run(caller, "up", "-f", file);
    const [db, web] = await readSpecs();
    t.strictSame([db, web], parseValid(updated).services, "a deploy loses no setting");
    t.strictSame(
      [db?.publicPorts, db?.rollsBackDatabase, web?.givesUp, web?.network?.resolvesToTasks],
      [["18158/tcp"], true, true, true],
      "among them is the `0.0.0.0` that opens the database's port",
    );

    await run(caller, "rollback", "-n", namespace);
    t.strictSame(await readSpecs(), parseValid(saved).services, "a rollback");
    await checkSameDigest(t, nodes);
    await run(caller, "down", "-f", file, "--yes");
  };
}

/**
 * Compares the nodes' own digests of a state that follows every change so far. Only some entries get
 * a digest, so this commits more until all nodes have one at the same index.
 */
async function checkSameDigest(t: Test, nodes: readonly DemoNode[]): Promise<void> {
  const readPositions = () =>
    Promise.all(
      nodes.map((node) => {
        const { client, signal } = connectTo(node);
        return client.call("getNode", { params: { node: node.name }, signal });
      }),
    );
  const lastIndex = Math.max(...(await readPositions()).map(({ logIndex }) => logIndex ?? 0));
  const [writer] = nodes;
  assert(writer !== undefined, "the cluster has a node");
  const { client, signal } = connectTo(writer);
  let round = 0;
  const commitAndRead = async () => {
    round += 1;
    const params = { kind: "config", namespace: "padding", name: "padding" } as const;
    const data = btoa(`${lastIndex} ${round} `.repeat(1_000));
    await client.call("putValue", { params, body: { data }, signal });
    return (await readPositions()).map(({ digest }) => digest);
  };
  const digests = await untilValue(
    `every node has a digest at the same index after ${lastIndex}`,
    commitAndRead,
    (all) => all.every((each) => each && each.index > lastIndex && each.index === all[0]?.index),
  );
  t.strictSame(
    digests,
    nodes.map(() => digests[0]),
    "all nodes have the same state",
  );
}
