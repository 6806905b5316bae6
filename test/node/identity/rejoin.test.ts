import { existsSync, globSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { finishRejoin, prepareRejoin } from "../../../src/node/identity/rejoin.ts";
import { openGenerationFile } from "../../../src/node/identity/stale-disk/generation-file.ts";
import { isMarkedStale, markStale } from "../../../src/node/identity/stale-disk/stale-marker.ts";
import { readSettings } from "../../../src/node/settings.ts";
import { loadOrCreateIdentity } from "../../../src/transport/io/pki/identity.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { matchWhole } from "../../match-whole.ts";

const { signal } = new AbortController();

/** The directory of a stale node with a log and a pool. Its rejoins create a cluster. */
async function createStaleNode(t: Test) {
  const data = shortDirectory(t);
  const flags = { dataDir: data, listen: "127.0.0.1:7946", names: "off" };
  const settings = readSettings(flags, {});
  await prepareRejoin(settings, { signal });
  await finishRejoin(data);
  for (const name of ["raft", "skein-pools"]) {
    mkdirSync(join(data, name));
    writeFileSync(join(data, name, "file"), name);
  }
  markStale(data, "a test says so");
  const readId = async () => (await loadOrCreateIdentity(data)).nodeId;
  return { data, flags, settings, readId, formerId: await readId() };
}

t.test("a rejoin that the cluster does not accept changes nothing", async (t) => {
  const { data, flags, readId, formerId } = await createStaleNode(t);
  const settings = readSettings({ ...flags, join: "127.0.0.1:1", token: "no token" }, {});
  await t.rejects(prepareRejoin(settings, { signal }), { code: "bad_token" });
  await finishRejoin(data);
  t.equal(await readId(), formerId);
  t.ok(isMarkedStale(data));
  t.ok(existsSync(join(data, "raft/file")));
});

t.test("a rejoin keeps the pools, archives the log, and remembers the stale disk", async (t) => {
  const { data, settings, readId, formerId } = await createStaleNode(t);
  await prepareRejoin(settings, { signal });
  await finishRejoin(data);
  t.not(await readId(), formerId);
  t.notOk(isMarkedStale(data));
  t.equal(readFileSync(join(data, "skein-pools/file"), "utf8"), "skein-pools");
  t.notOk(existsSync(join(data, "raft")));
  const archived = (name: string) => globSync(`${data}/skein-former-members/*/${name}`).length;
  t.equal(archived("raft/file"), 1);
  t.equal(archived("cluster-key.json"), 1, "the key of the cluster that it has left is kept");
  matchWhole(t, openGenerationFile(data).load().former, [{ nodeId: formerId, isStale: true }]);
});

t.test("a rejoin that a crash has interrupted is finished at the next start", async (t) => {
  const { data, settings, readId } = await createStaleNode(t);
  await prepareRejoin(settings, { signal });
  const { nodeId } = await loadOrCreateIdentity(join(data, "skein-rejoin"));
  renameSync(join(data, "identity.key"), join(data, "already archived"));
  await finishRejoin(data);
  t.equal(await readId(), nodeId);
  await finishRejoin(data);
  t.equal(await readId(), nodeId, "a repetition changes nothing");
});
