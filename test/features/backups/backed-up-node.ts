import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import type { Test } from "tap";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import { NodeBackups } from "../../../src/features/backups/io/node-backups.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { MountSpec } from "../../../src/model/spec/index.ts";
import { defaultBackup } from "../../../src/model/spec/storage/protection-defaults.ts";
import { volumeBackups } from "../../../src/model/state/backups/volume-backups.ts";
import { putSecret, volume } from "../../api/server/admission/fixture.ts";
import { update } from "../../automation/cluster-backup/fixtures.ts";
import { template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { trustClock } from "../../trusted-clock.ts";
import { createVolumeFixture } from "../volumes/volume-fixture.ts";
import { ScriptedRestic } from "./scripted-restic.ts";

export const options: { signal: AbortSignal; report(): void } = {
  signal: new AbortController().signal,
  report: () => undefined,
};
export const dayMs = 86_400_000;

/**
 * The node `a` with the volume `data` and a host path, each with the file `rows`. The cluster's
 * backup covers both, in a scripted repository.
 */
export async function createBackedUpNode(t: Test) {
  const restic = new ScriptedRestic(t);
  const root = shortDirectory(t);
  const hostPath = `${root}/host`;
  const mountpoint = `${root}/volume`;
  for (const directory of [hostPath, mountpoint]) {
    mkdirSync(directory);
    writeFileSync(`${directory}/rows`, "present");
  }
  const time = { nowMs: 1_000 * dayMs };
  const clock = { ...systemClock, now: () => time.nowMs };
  const mounts: MountSpec[] = [
    volume("data"),
    { kind: "bind", source: hostPath, target: "/host", readOnly: false },
  ];
  const fixture = await createVolumeFixture(t, { template: template({ mounts }) }, clock);
  const { a, world, settle } = fixture;
  const { find, probe } = a.store;
  a.store.find = (...args) => find(...args).then((found) => found && { ...found, mountpoint });
  a.store.probe = async (source, probing) => {
    const exists = source.startsWith("/") ? existsSync(source) : await probe(source, probing);
    return exists ? { identity: source } : undefined;
  };

  const cluster = world.state.clusterId;
  const repository = restic.address;
  const spec = { ...defaultBackup, cron: "@yearly", repository, secret: "key" };
  const status = { lineage: "state", cluster, repository, repositoryId: "first", sinceMs: 0 };
  world.submit(putSecret("key"));
  world.submit(update({ kind: "configure", spec }));
  world.submit(update({ kind: "record", status: { ...status, index: 1 } }));
  // `stops` puts the host path into a batch of its own.
  world.submit(update({ kind: "cover", isOn: true, rules: [{ name: hostPath, stops: true }] }));
  world.submit({ kind: "mark_storage", name: hostPath, nodeId: a.id, isMissing: false });
  settle();

  const { context, local, fillVolume } = a;
  const readSecret = async () => Buffer.from("password");
  const deps = {
    ...context,
    local,
    fillVolume,
    voters: () => [],
    readSecret,
    expiryClock: trustClock(clock),
  };
  const backup: BackupView = {
    id: "00000001",
    atMs: 0,
    volume: "data",
    kind: "volume",
    namespace: "shop",
    replica: "1",
    lineage: "one",
    cluster,
    method: "live",
    isEmpty: false,
    siblings: [],
  };
  const statusOf = (name: string) =>
    volumeBackups(world.state).find((data) => data.name === name)?.status;
  return {
    ...fixture,
    restic,
    root,
    hostPath,
    mountpoint,
    time,
    spec,
    deps,
    backup,
    statusOf,
    backups: new NodeBackups(deps),
  };
}
