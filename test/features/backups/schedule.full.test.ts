import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import t from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { serveBackupParts } from "../../../src/features/backups/io/backup-sessions.ts";
import { NodeBackups } from "../../../src/features/backups/io/node-backups.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { parseKeep } from "../../../src/model/spec/storage/backup-keep.ts";
import { defaultBackup } from "../../../src/model/spec/storage/protection-defaults.ts";
import { volumeBackups } from "../../../src/model/state/backups/volume-backups.ts";
import { putSecret } from "../../api/server/admission/fixture.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { trustClock } from "../../trusted-clock.ts";
import { createVolumeFixture } from "../volumes/volume-fixture.ts";

// restic retries for minutes at each check of the damaged repository.
const [hourMs, timeout] = [3_600_000, 1_500_000];
t.setTimeout(timeout);

t.test(
  "scheduled backups of two replicas",
  { skip: !isInstalled("restic") && "needs restic", timeout },
  async (t) => {
    let nowMs = Date.parse("2024-01-01T00:30Z");
    const clock = { ...systemClock, now: () => nowMs };
    const { a, b, world, settle } = await createVolumeFixture(
      t,
      {
        mode: { kind: "replicated", replicas: 2 },
        placement: { constraints: [], maxReplicasPerNode: 1 },
      },
      clock,
    );
    const repository = `${shortDirectory(t)}/repository`;
    mkdirSync(repository);
    const backup = { ...defaultBackup, repository, secret: "key", keepMs: hourMs };
    world.submit(putSecret("key"));
    world.put({ ...world.state.services.get(web)?.spec, volumes: { data: { backup } } });
    settle();
    for (const { id, store } of [a, b]) {
      const mountpoint = shortDirectory(t);
      writeFileSync(`${mountpoint}/rows`, id);
      const find = store.find.bind(store);
      store.find = (...args) => find(...args).then((volume) => volume && { ...volume, mountpoint });
    }
    const depsOf = ({ context, local, fillVolume }: typeof a) => ({
      ...context,
      local,
      fillVolume,
      voters: () => [],
      expiryClock: trustClock(clock),
      readSecret: async () => Buffer.from("password"),
    });
    /** Each call is a restarted daemon. */
    const on = (node: typeof a) => new NodeBackups(depsOf(node));
    for (const node of [a, b])
      serveBackupParts(depsOf(node), async (reporting) => on(node).openPart(reporting));
    const options = { signal: new AbortController().signal, report: () => undefined };
    const statusOn = ({ id }: typeof a) =>
      volumeBackups(world.state).find(({ location }) => location.nodeId === id)?.status;
    const after = async (hours: number, nodes = [a]) => {
      nowMs += hours * hourMs;
      await Promise.all(nodes.map((node) => on(node).runDue(options)));
      return statusOn(a);
    };
    const replicas = async () =>
      (await on(a).list({ volume: "data", access: backup }, options))
        .map(({ replica }) => replica)
        .sort()
        .join("");

    t.match(await after(0, [a, b]), { sinceMs: nowMs, success: undefined }, "nothing is due yet");
    const first = await after(1, [a, b]);
    t.strictSame(
      [first?.success?.atMs, first?.check, first?.prune],
      [nowMs, { atMs: nowMs, part: 1 }, { atMs: nowMs }],
    );
    t.equal(readdirSync(`${repository}/keys`).length, 1, "one node has created the repository");
    for (const hours of [0.1, 5, 1, 1]) await after(hours);
    t.equal(await replicas(), "11112222", "one backup covers all missed times");
    const last = await after(24);
    t.equal(await replicas(), "111222", "each series keeps its last backups");
    await after(0.25, [b]);
    t.strictSame(statusOn(b)?.prune, last?.prune, "one node prunes for all");

    world.setMember("b", "failed");
    settle();
    await a.local.markIncomplete("data");
    t.match(await after(1), { success: last?.success, failure: { error: /incomplete/ } });
    await a.local.markComplete("data");

    rmSync(`${repository}/data`, { recursive: true });
    const damaged = await after(7 * 24);
    t.match(damaged, {
      success: { atMs: nowMs },
      failure: undefined,
      check: { error: /restic failed/ },
    });
    t.strictSame(damaged?.prune, last?.prune, "a damaged repository is not pruned");
    t.match(
      await after(7 * 24),
      { check: { atMs: nowMs, part: 2 } },
      "the failed part is read again",
    );

    renameSync(repository, `${repository}.gone`);
    mkdirSync(repository);
    t.match(await after(1), { failure: { error: /has disappeared.*--init/ } });
    await on(a).backUp("data", { ...options, init: true, node: a.id });
    t.equal(await replicas(), "1");

    const directory = (await a.store.find("data", options))?.mountpoint;
    const withFiles = statusOn(a)?.success;
    rmSync(`${directory}/rows`);
    mkdirSync(`${directory}/uploads`);
    t.match(await after(1), { drop: { id: withFiles?.id } }, "the loss of the files is recorded");
    for (const hours of [1, 1, 1, 24]) await after(hours);
    const files = () => readdirSync(`${repository}/snapshots`);
    t.equal(files().length, 5, "the backups around the drop stay, and the last three");
    t.match(files().join(), withFiles?.id);

    const forever = { ...backup, ...parseKeep("forever") };
    world.put({ ...world.state.services.get(web)?.spec, volumes: { data: { backup: forever } } });
    await after(24);
    t.equal(files().length, 6, "nothing expires with `forever`");

    nowMs += 7 * 24 * hourMs;
    await on(a).backUp("data", { ...options, node: a.id });
    for (const file of files()) rmSync(`${repository}/snapshots/${file}`);
    t.match(await after(0), { check: { error: /Backup \w+ has disappeared/ } });
  },
);
