import { setImmediate as nextTurn } from "node:timers/promises";
import t from "tap";
import { runClusterBackups } from "../../../src/automation/cluster-backup/io/back-up-cluster.ts";
import { serializeBackup } from "../../../src/client/backup/backup-format.ts";
import { prepareVolumes } from "../../../src/client/backup/rebuild/prepare-volumes.ts";
import { readState } from "../../../src/client/backup/rebuild/read-state.ts";
import { prepareAttachments } from "../../../src/client/backup/rebuild/restore-attachments.ts";
import { clusterHost, stateTags } from "../../../src/features/backups/cluster-snapshots.ts";
import { sealEnvelope } from "../../../src/features/secrets/io/envelope.ts";
import { generateBackupKeys } from "../../../src/features/secrets/io/passphrase.ts";
import { assert, Cell, nodeId, whenCell } from "../../../src/lib/index.ts";
import type { MountSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { emptyBackup, refusal, scriptApi } from "../../client/backup/scripted-api.ts";
import { createBackedUpNode, dayMs, options } from "../../features/backups/backed-up-node.ts";
import {
  fail,
  failAsAbsent,
  ScriptedRestic,
  storedId,
} from "../../features/backups/scripted-restic.ts";
import { secret, spec, status, update } from "./fixtures.ts";

type Node = Awaited<ReturnType<typeof createBackedUpNode>>;

const pieces = [{ digest: "a".repeat(64), size: 4 }];
const synced: MountSpec = {
  kind: "volume",
  target: "/files",
  readOnly: true,
  delivery: { path: "./files", pieces },
};
const services = [serviceSpec({ template: template({ mounts: [synced] }) })];

function stateSnapshot(id: string, cluster: string, bytes = 1) {
  return { id, atMs: 0, host: clusterHost, tags: stateTags({ cluster, name: "a", bytes }, []) };
}

/** Runs the leader a day later, until its backup has failed or the repository is pruned. */
async function runLeader({ deps, time, world }: Node, responses = {}) {
  time.nowMs += dayMs;
  await deps.submit(update({ kind: "request" }), options);
  await using _leader = runClusterBackups({
    ...deps,
    isLeader: new Cell(true),
    client: scriptApi(responses).client,
    exportImage: () => Promise.reject(new Error("The state has no images.")),
  });
  await whenCell(
    deps.state,
    ({ clusterBackup }) => {
      const { failure, prune } = clusterBackup?.status ?? {};
      return (failure ?? prune)?.atMs === time.nowMs;
    },
    options,
  );
  // Maintenance takes its lock without waiting for IO.
  await nextTurn();
  await whenCell(deps.state, ({ volumeLocks }) => volumeLocks === undefined, options);
  return world.state.clusterBackup?.status;
}

t.test("no state expires until a backup is confirmed, stored and complete", async (t) => {
  const node = await createBackedUpNode(t);
  const { restic, world } = node;
  const ids = ["00000001", "00000002", "00000003", storedId];
  restic.setSnapshots(ids.map((id) => stateSnapshot(id, world.state.clusterId)));

  const stale = await runLeader(node, { backup: { ...emptyBackup, isConfirmed: false } });
  t.match(stale?.failure?.error, "no quorum");
  t.strictSame(restic.callsOf("backup"), []);
  t.strictSame(restic.callsOf("prune"), []);

  const partial = await runLeader(node, {
    backup: { ...emptyBackup, services },
    download: refusal("not_found"),
  });
  t.match(partial?.omitted, "lacks the files of shop/web");
  t.equal(partial?.digest, undefined);
  t.strictSame(restic.callsOf("forget"), []);

  await runLeader(node);
  t.strictSame(restic.callsOf("forget"), ["forget 00000001"]);
});

t.test("a backup fails if the repository refuses an attachment, or is gone", async (t) => {
  const node = await createBackedUpNode(t);
  node.restic.on("backup", fail("disk full"));
  const refused = await runLeader(node, {
    backup: { ...emptyBackup, services },
    download: Buffer.from("data"),
  });
  t.match(refused?.failure?.error, "disk full");
  t.equal(node.restic.callsOf("backup").length, 1, "no state without the attachment follows");
  node.restic.on("cat", failAsAbsent);
  t.match((await runLeader(node))?.failure?.error, "has disappeared");
});

t.test("the data's backups need not wait until the attachments are uploaded", async (t) => {
  const node = await createBackedUpNode(t);
  const { world, restic } = node;
  const { status: earlier } = world.state.clusterBackup ?? {};
  assert(earlier, "the backup is configured");
  const { repositoryId: _id, ...unopened } = earlier;
  world.submit(update({ kind: "record", status: { ...unopened, index: 2 } }));
  restic.on("backup", fail("disk full"));
  const recorded: unknown[] = [];
  node.deps.state.subscribe(() => {
    const { repositoryId, index } = world.state.clusterBackup?.status ?? {};
    if (repositoryId) recorded.push([index, restic.callsOf("backup").length]);
  });
  await runLeader(node, { backup: { ...emptyBackup, services }, download: Buffer.from("data") });
  t.strictSame(recorded[0], [2, 0], "the repository is known, and the request still open");
});

t.test("a rebuild refuses a state that is absent, unreadable, cut or ambiguous", async (t) => {
  const restic = new ScriptedRestic(t);
  const read = (selection = {}) => readState(scriptApi({}), restic.repository, selection);
  await t.rejects(read(), /no backup of a cluster's state/);
  restic.setSnapshots([], storedId);
  await t.rejects(read(), /cannot be read/);
  restic.setSnapshots([stateSnapshot("00000001", "original"), stateSnapshot(storedId, "other")]);
  await t.rejects(read(), /several clusters/);
  await t.rejects(read({ defaultCluster: "original", id: storedId }), /lacks backup/);
  restic.setSnapshots([stateSnapshot(storedId, "original")]);
  await t.rejects(read(), /no complete backup/);
  restic.on("dump", fail("timeout"));
  await t.rejects(read(), /timeout/);
  restic.on("dump", `echo '${serializeBackup(emptyBackup)}'`);
  await t.rejects(read(), /lacks the key/);
});

t.test("a rebuild names the files and repositories that it cannot get", async (t) => {
  const restic = new ScriptedRestic(t);
  const api = scriptApi({});
  const { lock, seed } = generateBackupKeys();
  const data = new ScriptedRestic(t);
  const offSite = {
    seed: seed.toString("base64url"),
    spec,
    volumes: { data: { ...spec, repository: data.address } },
  };
  restic.setSnapshots([stateSnapshot(storedId, "c")]);
  restic.on("dump", `echo '${serializeBackup({ ...emptyBackup, offSite })}'`);
  const saved = await readState(api, restic.repository, {});
  const attachments = await prepareAttachments(api, {
    ...saved,
    content: { ...saved.content, services },
  });
  t.match(attachments.problems.join(), "lacks the files of shop/web");

  const body = sealEnvelope(secret, Buffer.from("key"), Buffer.from(lock.publicKey, "base64url"));
  const password = {
    ...secret,
    version: 1,
    isCurrent: true,
    isTemplate: false,
    goesWithUsers: false,
    labels: {},
    body,
  };
  const findProblems = async (values: (typeof password)[], repositoryId?: string) => {
    const backup = { ...status, repositoryId };
    const location = {
      slot: 1,
      nodeId: nodeId("n1"),
      nodeName: "n1",
      users: [],
      hasData: true,
      backup,
    };
    const storage = [{ name: "data", kind: "volume" as const, locations: [location] }];
    const content = { ...saved.content, values, storage };
    const given = { from: restic.address, credentials: "key" };
    const request = {
      content,
      given,
      target: { storage: [], nodes: [], disks: [] },
      untilMs: undefined,
    };
    return (await prepareVolumes({ ...saved, content }, request, options)).problems.join();
  };
  t.match(await findProblems([]), "No saved state has the secret");
  data.on("cat", fail("timeout"));
  t.match(await findProblems([password]), "timeout");
  data.on("cat", failAsAbsent);
  t.match(await findProblems([password], "known"), "no backup repository");
  t.equal(await findProblems([password]), "", "one that was never created has no backups");
});
