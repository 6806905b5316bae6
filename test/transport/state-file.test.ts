import { rmSync, truncateSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { loadClusterKey, saveClusterKey } from "../../src/transport/io/pki/cluster-key.ts";
import {
  createClusterCredentials,
  loadCredentials,
  saveCredentials,
} from "../../src/transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../../src/transport/io/pki/identity.ts";

/** Creates the data directory of a voter. */
async function memberDirectory(t: Test): Promise<string> {
  const directory = t.testdir();
  const { nodeId } = await loadOrCreateIdentity(directory);
  const cluster = await createClusterCredentials({ clusterId: "c1", self: nodeId, nowMs: 1e12 });
  saveCredentials(directory, { ...cluster, seeds: [] });
  saveClusterKey(directory, cluster);
  return directory;
}

const files: readonly {
  readonly name: string;
  readonly load: (directory: string) => unknown;
  readonly remedy: RegExp;
}[] = [
  { name: "credentials.json", load: loadCredentials, remedy: /skein node rejoin/ },
  { name: "identity.key", load: loadOrCreateIdentity, remedy: /skein node rejoin/ },
  { name: "cluster-key.json", load: loadClusterKey, remedy: /fetches the key from them/ },
];

for (const { name, load, remedy } of files) {
  t.test(`a corrupt ${name} is reported with its path and a remedy`, async (t) => {
    const directory = await memberDirectory(t);
    const file = join(directory, name);
    const loaded = async () => await load(directory);
    await t.resolves(loaded());
    for (const [bytes, why] of [
      [20, "its content is unreadable"],
      [0, "it is empty"],
    ] as const) {
      truncateSync(file, bytes);
      const refusal = { code: "damaged_file", message: `${file} is corrupt: ${why}.` };
      await t.rejects(loaded(), refusal);
      await t.rejects(loaded(), { message: remedy });
    }
  });
}

t.test("a member with a missing identity file does not generate a new identity", async (t) => {
  const directory = await memberDirectory(t);
  const file = join(directory, "identity.key");
  rmSync(file);
  const refusal = { code: "damaged_file", message: `${file} is missing` };
  await t.rejects(loadOrCreateIdentity(directory), refusal);
});
