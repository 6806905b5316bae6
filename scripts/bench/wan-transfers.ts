// Measures volume and image transfers over the emulated WAN, and their effect on the cluster.

import { randomBytes } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type ClusterTestbed, runOn } from "./cluster-testbed.ts";
import { createClient } from "./edge-testbed.ts";
import { neverCase } from "./limit-case.ts";
import { type Case, toCase } from "./report.ts";

const transferBytes = 5_000_000;
const enduranceMs = 600_000;
/** The sizes differ, so that one transfer runs while the other is being restarted. */
const enduranceCopies = [
  { to: 2, bytes: 30_000_000 },
  { to: 3, bytes: 19_000_000 },
];

/** Times whole commands, which include packing, verifying and loading the data. */
export async function measureTransfers(
  testbed: ClusterTestbed,
  plainOrigin: string,
): Promise<readonly Case[]> {
  const rates: Record<"volume" | "image" | "plain", number[]> = {
    volume: [],
    image: [],
    plain: [],
  };
  const measure = async (kind: keyof typeof rates, host: number, argv: readonly string[]) => {
    const fromMs = performance.now();
    await runOn(testbed, host, ...argv);
    const rate = transferBytes / (performance.now() - fromMs) / 1_000;
    rates[kind].push(rate);
    testbed.log(`transfers, ${kind}: ${rate.toFixed(2)} MB/s`);
  };
  const url = `${plainOrigin}/${transferBytes}`;
  for (let round = 0; round < testbed.rounds; round += 1) {
    await measure("volume", 1, await prepareVolume(testbed, { to: 2, bytes: transferBytes }));
    await measure("plain", 2, ["curl", "-fsS", "--noproxy", "*", "-o", "/dev/null", url]);
    await measure("image", 1, await prepareImage(testbed, `wan-bench:${round}`));
  }
  return (["volume", "image"] as const).map((kind) =>
    toCase({
      name: `transfers: ${kind}`,
      unit: "MB/s",
      better: "more",
      ours: rates[kind],
      peer: rates.plain,
      peerName: "plain TCP",
      bar: 0.8,
    }),
  );
}

/** Copies volumes from the leader for ten minutes, and counts false failures and elections. */
export async function measureEndurance(testbed: ClusterTestbed): Promise<readonly Case[]> {
  const before = await countDisruptions(testbed);
  const untilMs = performance.now() + enduranceMs;
  await Promise.all(
    enduranceCopies.map(async (copy) => {
      while (performance.now() < untilMs) {
        await runOn(testbed, 1, ...(await prepareVolume(testbed, copy)));
        testbed.log(`endurance: copied ${copy.bytes / 1e6} MB to m${copy.to}`);
      }
    }),
  );
  const after = await countDisruptions(testbed);
  return [
    neverCase("endurance: nodes marked failed", after.failures - before.failures),
    { ...neverCase("endurance: elections", after.term - before.term), bar: null, holds: true },
  ];
}

async function countDisruptions(testbed: ClusterTestbed) {
  const { signal } = testbed;
  const client = createClient(testbed);
  const { term } = await client.call("status", { signal });
  const query = { object: "", reason: "NodeFailed", limit: 10_000 };
  const { events } = await client.call("listEvents", { query, signal });
  return { term, failures: events.length };
}

/** Creates a volume of random bytes on m1, and returns the command that copies it. */
async function prepareVolume(
  testbed: ClusterTestbed,
  { to, bytes }: { readonly to: number; readonly bytes: number },
): Promise<readonly string[]> {
  const name = `wan-${randomBytes(4).toString("hex")}`;
  await runOn(testbed, 1, "docker", "volume", "create", name);
  const path = await runOn(
    testbed,
    1,
    "docker",
    "volume",
    "inspect",
    "-f",
    "{{.Mountpoint}}",
    name,
  );
  await writeFile(testbed.hosts.pathOf(1, join(path, "data")), randomBytes(bytes));
  return [testbed.skein, "volume", "copy", name, "--to", `m${to}`, "--yes"];
}

/** Creates an image of random bytes on m1, and returns the command that sends it to m2. */
async function prepareImage(testbed: ClusterTestbed, name: string): Promise<readonly string[]> {
  const { directory, skein } = testbed;
  await writeFile(join(directory, "data"), randomBytes(transferBytes));
  await runOn(testbed, 1, "sh", "-c", `tar -C "$0" -c data | docker import - ${name}`, directory);
  return [skein, "image", "push", name, "--to", "m2"];
}
