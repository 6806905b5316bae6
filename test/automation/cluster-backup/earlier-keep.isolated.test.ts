// Turning backups on for a repository that has earlier backups of the cluster.

import t, { type Test } from "tap";
import type { RouteRequest } from "../../../src/api/server/handler.ts";
import { clusterBackupHandlers } from "../../../src/automation/cluster-backup/cluster-backup-handlers.ts";
import { serveEarlierKeep } from "../../../src/automation/cluster-backup/io/earlier-keep-rpc.ts";
import { offSiteBackup } from "../../../src/cli/commands/cluster/off-site-backup.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { serializeBackup } from "../../../src/client/backup/backup-format.ts";
import { clusterHost, stateTags } from "../../../src/features/backups/cluster-snapshots.ts";
import { Cell } from "../../../src/lib/index.ts";
import { keepLiteral, parseKeep } from "../../../src/model/spec/storage/backup-keep.ts";
import type { NodeContext } from "../../../src/node/context.ts";
import { quietSession } from "../../cli/views.ts";
import { emptyBackup } from "../../client/backup/scripted-api.ts";
import { createBackedUpNode, options } from "../../features/backups/backed-up-node.ts";
import { fail, failAsAbsent, storedId } from "../../features/backups/scripted-restic.ts";
import { status, update } from "./fixtures.ts";

/** The backup is off. Its repository has one state, which `cluster` saved with the retention `keep`. */
async function arrange(t: Test, keep: string, cluster?: string) {
  const { deps, restic, world, spec } = await createBackedUpNode(t);
  const tags = stateTags({ cluster: cluster ?? world.state.clusterId, name: "a", bytes: 1 }, []);
  restic.setSnapshots([{ id: storedId, atMs: 0, host: clusterHost, tags }]);
  const offSite = { seed: "", spec: { ...spec, ...parseKeep(keep) }, volumes: {} };
  restic.on("dump", `echo '${serializeBackup({ ...emptyBackup, offSite })}'`);

  const raft = { status: new Cell({ leader: deps.self }) };
  const network = { self: deps.self, handleStream: () => undefined };
  const context = { ...deps, raft, network } as unknown as NodeContext;
  const handlerDeps = {
    ...deps,
    // Every backup succeeds at once.
    submit: async (...args: Parameters<typeof deps.submit>) => {
      const outcome = await deps.submit(...args);
      const { index, clusterBackup } = world.state;
      const repository = clusterBackup?.spec?.repository ?? "";
      await deps.submit(
        update({ kind: "record", status: { ...status, repository, index } }),
        options,
      );
      return outcome;
    },
    checkStorageSupport: async () => ({ repositories: {} }),
    readStateUpload: async () => undefined,
    findEarlierKeep: serveEarlierKeep(context, deps),
  };
  const call = async (route: string, { body }: RouteRequest<"updateClusterBackup">) => {
    const request = { params: {}, query: {}, author: "", body, ...options };
    if (route === "checkBackupSupport") return { problems: [] };
    if (route === "getClusterBackup")
      return { ...world.state.clusterBackup, warnings: [], coverage: [] };
    return await clusterBackupHandlers.updateClusterBackup.handle(request, handlerDeps);
  };
  const notes: string[] = [];
  const session = quietSession({ call } as unknown as Session["client"], {
    note: (text) => void notes.push(text),
  });
  const backup = async (flags: Parameters<typeof offSiteBackup>[1]) => {
    await offSiteBackup(session, flags);
    const current = world.state.clusterBackup?.spec;
    return current && keepLiteral(current);
  };
  await deps.submit(update({ kind: "cover", isOn: false }), options);
  await backup({ off: true });
  return { restic, backup, notes, on: { to: restic.address, secret: "key", data: false } };
}

t.test("without --keep, the retention is at least that of the repository", async (t) => {
  for (const [earlier, expected] of [
    ["forever", "forever"],
    ["90d", "90d"],
    ["2d,monthly=12", "30d,monthly=12"],
    ["7d", "30d"],
  ] as const)
    await t.test(earlier, async (t) => {
      const { backup, notes, on } = await arrange(t, earlier);
      t.equal(await backup(on), expected);
      t.equal(notes.join().includes(`is ${expected} instead of 30d`), expected !== "30d");
      t.equal(await backup({ keep: "30d", yes: true }), "30d", "it can then be shortened");
    });
});

t.test("a confirmed retention applies, but does not follow to another repository", async (t) => {
  const { backup, on } = await arrange(t, "forever");
  t.equal(await backup({ ...on, to: `${on.to}/`, keep: "7d", yes: true }), "7d");
  t.equal(await backup(on), "forever");
  await backup({ off: true });
  t.equal(await backup({ ...on, keep: "7d" }), "forever", "without --yes, nothing expires");
  await backup({ off: true });
  t.equal(await backup({ ...on, keep: "7d", yes: true }), "7d");
});

t.test("a new repository, or that of another cluster, gets the default", async (t) => {
  const { restic, backup, on } = await arrange(t, "forever", "original");
  t.equal(await backup(on), "30d");
  await backup({ off: true });
  restic.on("cat", failAsAbsent);
  t.equal(await backup(on), "30d");
});

t.test("the default does not apply while the earlier retention is unknown", async (t) => {
  const { restic, backup, on } = await arrange(t, "90d");
  restic.on("dump", fail("damaged"));
  t.equal(await backup(on), "forever");
  await backup({ off: true });
  restic.on("cat", fail("timeout"));
  await t.rejects(backup(on), /settings are unchanged. On a: .*timeout/);
  t.equal(await backup({ status: true }), undefined);
});
