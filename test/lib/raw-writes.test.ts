import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";

const root = join(import.meta.dirname, "../..");
const durabilityLayers = ["src/lib/io/atomic-file.ts", "src/raft/io/disk.ts"];

/** Files that write without the syncs of `atomic-file.ts`: the number of calls, and why they may. */
const exceptions: Readonly<Record<string, readonly [calls: number, reason: string]>> = {
  "src/agent/io/run-counter-file.ts": [1, "describes running containers, which a reboot ends"],
  "src/agent/runtime/io/process/process-log.ts": [4, "container output is best effort"],
  "src/agent/runtime/io/process/process-dns.ts": [2, "rewritten at each container start"],
  "src/agent/runtime/io/process/process-prepare.ts": [1, "synced with the container's record"],
  "src/agent/runtime/io/process/process-record.ts": [2, "a missing exit file is derived again"],
  "src/cli/exec/cp/unpack.ts": [6, "ends with syncEntries over all that it wrote"],
  "src/cli/install/program-copy.ts": [3, "builds inside createAtomic"],
  "src/cli/install/sudo-path.ts": [1, "followed by syncDirectory"],
  "src/cli/session/contexts/context-file.ts": [1, "an empty lock file"],
  "src/cli/session/login/saved-login.ts": [1, "an empty lock file"],
  "src/node/identity/rejoin.ts": [3, "each followed by syncDirectory"],
  "src/node/serve-api.ts": [1, "a directory for sockets"],
  "src/automation/gitops/render/io/checkout.ts": [1, "a temporary checkout"],
  "src/automation/gitops/render/io/git.ts": [3, "a temporary checkout"],
  "src/automation/gitops/charts/io/chart-cache.ts": [1, "a cache"],
  "src/automation/gitops/charts/io/dependencies.ts": [2, "a temporary checkout"],
  "src/automation/gitops/charts/io/download-charts.ts": [2, "a temporary checkout"],
  "src/features/volumes/io/databases/assemble-tree.ts": [4, "a temporary copy for a backup"],
  "src/features/volumes/io/databases/copy-attributes.ts": [1, "a temporary copy for a backup"],
  "src/features/volumes/io/databases/file-mirror.ts": [
    4,
    "a copy that is temporary, or synced whole",
  ],
  "src/features/volumes/io/databases/lasting-copy.ts": [1, "a scratch directory"],
  "src/features/backups/io/release-data/point-store.ts": [
    3,
    "a probe, and a link that is made again",
  ],
  "src/features/backups/io/release-data/restore-copy.ts": [2, "a download that a restore repeats"],
  "src/features/backups/io/release-data/save-session.ts": [1, "synced with the finished copy"],
  "src/features/volumes/io/databases/link-files.ts": [2, "temporary links for a backup"],
  "src/features/volumes/io/databases/link-mirror.ts": [4, "temporary links for a backup"],
  "src/features/volumes/io/databases/mirror-thread.ts": [1, "a temporary copy for a backup"],
  "src/features/volumes/io/databases/sqlite-overlay.ts": [3, "a temporary copy for a backup"],
  "src/features/backups/io/download.ts": [
    4,
    "synced before its rename, and repeated after a crash",
  ],
  "src/features/backups/io/databases/kept-files.ts": [
    3,
    "followed by a sync of the file system, or before it is deleted",
  ],
  "src/agent/runtime/io/cgroup-pauses.ts": [
    2,
    "cgroup files, and a list of them that a reboot ends",
  ],
  "src/features/backups/io/fill-volumes.ts": [1, "a download that is repeated after a crash"],
  "src/features/backups/io/upgrade/upgrade-steps.ts": [1, "builds inside createAtomic"],
  "src/features/backups/io/read-data.ts": [1, "a scratch file for restic"],
  "src/features/backups/io/restore-room.ts": [1, "a probe that renames no file"],
  "src/features/backups/io/restore-path.ts": [5, "syncs the file system before and after renaming"],
  "src/agent/runtime/io/docker/volumes/volume-directory.ts": [4, "ends each change with a sync"],
  "src/automation/gitops/render/io/render-commit.ts": [1, "a temporary checkout"],
  "src/features/policy/images/io/workspace.ts": [3, "scratch files of one image check"],
  "src/lib/io/memory-file.ts": [2, "on tmpfs: credentials must not reach a disk"],
  "src/features/events/io/event-journal.ts": [1, "events are best effort; the audit log is synced"],
  "src/features/events/io/journal-files.ts": [1, "a torn tail is cut again at the next start"],
  "src/features/file-sync/io/disk-steps.ts": [
    6,
    "ends each step with commitAtomic or syncDirectory, or all with syncFileSystem",
  ],
  "src/features/offline-queue/io/queue-file.ts": [1, "a damaged file is moved aside again"],
  "src/features/replication/io/btrfs/btrfs-pool.ts": [10, "ends each change by syncing the pool"],
  "src/features/replication/io/btrfs/host-support.ts": [1, "a mount point"],
  "src/features/replication/io/btrfs/image-backing.ts": [
    3,
    "sysfs, and inside createAtomic or before syncEntries",
  ],
  "src/features/replication/io/btrfs/pool-store.ts": [1, "a mount point"],
  "src/features/replication/io/btrfs/subvolume-backing.ts": [1, "followed by a sync"],
  "src/features/secrets/io/memory-files.ts": [4, "on tmpfs: secrets must not reach a disk"],
  "src/features/upgrade/io/stage.ts": [9, "builds inside createAtomic; pruning is repeated"],
  "src/features/volumes/io/archive-file.ts": [1, "builds inside createAtomic"],
  "src/features/volumes/io/prepare-mounts.ts": [1, "an empty file, created again at each start"],
  "src/features/volumes/io/pods/task-directories.ts": [
    6,
    "scratch space and mount points of a pod",
  ],
  "src/features/volumes/io/pods/untrusted-tree.ts": [1, "followed by syncDirectory"],
  "src/features/pod-inputs/io/pod-inputs.ts": [1, "on tmpfs"],
  "src/features/pod-inputs/io/projected-directory.ts": [7, "on tmpfs"],
  "src/features/pod-inputs/io/termination-logs.ts": [5, "on tmpfs, or best effort like logs"],
  "src/features/pod-inputs/io/mount-pod-files.ts": [1, "on tmpfs"],
  "src/features/public-address/io/keepalived.ts": [1, "made again at each start of keepalived"],
  "src/lib/io/oom-score.ts": [1, "procfs"],
  "src/agent/runtime/io/docker/sandbox/configure-sandbox.ts": [1, "written for each new sandbox"],
  "src/agent/runtime/io/docker/address/hosts-file.ts": [1, "written at each start"],
  "src/lib/io/exec-directory.ts": [1, "a scratch file that tests the mount's options"],
  "src/main.mjs": [1, "the compile cache"],
  "src/node/report/doctor-checks.ts": [1, "a scratch file that measures the disk"],
  "src/proxy/io/control/proxy-health.ts": [1, "describes a running process"],
  "src/lib/io/spawn-detached.ts": [1, "log output"],
  "src/transport/blobs/io/file-store.ts": [1, "a resumable download, ended by commitAtomic"],
};

const writer =
  /^(writeFile|appendFile|createWriteStream|copyFile|cp|rename|symlink|link|truncate|mkdir)(Sync)?$/;
const writeFlags = String.raw`[^;]*?(?:"(?:[wa][xs]?\+?|rs?\+)"|O_WRONLY|O_RDWR)`;
const fsBindings =
  /\{([^{}]*)\}\s*(?:from |=\s*(?:await import|process\.getBuiltinModule)\()"node:fs(?:\/promises)?"/g;
const openedForWriting = new RegExp(String.raw`(?<![\w.#])openFile\(${writeFlags}`, "g");
/** A volatile write, or an import of the whole module, whose calls cannot be counted. */
const alwaysCounted = /isVolatile: true|\w from "node:fs/g;

function countRawWrites(source: string): number {
  const bindings = [...source.matchAll(fsBindings)].flatMap(([, list = ""]) => list.split(","));
  const patterns = bindings.flatMap((binding) => {
    const [name = "", local = name] = binding.trim().split(/ as |: /);
    const call = String.raw`(?<![\w.#])${local}\(`;
    if (writer.test(name)) return new RegExp(call, "g");
    return /^open(Sync)?$/.test(name) ? new RegExp(call + writeFlags, "g") : [];
  });
  return [...patterns, openedForWriting, alwaysCounted].flatMap(
    (pattern) => source.match(pattern) ?? [],
  ).length;
}

t.test("a file write uses atomic-file.ts, or is listed with the reason why not", async (t) => {
  const found = globSync("src/**/*.{ts,mjs}", { cwd: root, exclude: durabilityLayers })
    .map((path) => [path, countRawWrites(readFileSync(join(root, path), "utf8"))] as const)
    .filter(([, calls]) => calls > 0);
  const listed = Object.entries(exceptions).map(([path, [calls]]) => [path, calls]);
  t.strictSame(Object.fromEntries(found), Object.fromEntries(listed));
});

t.test("the search for raw writes sees aliases and open flags, and ignores reads", async (t) => {
  const imports = 'import { open, writeFile as save } from "node:fs/promises";';
  t.equal(countRawWrites(`${imports} save(path, ""); open(path, "wx");`), 2);
  t.equal(countRawWrites(`${imports} open(path, "r"); store.save("a");`), 0);
  t.equal(countRawWrites('openFile(path, "a"); openFile(path);'), 1);
  t.equal(countRawWrites('import fs from "node:fs";'), 1);
});
