import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { planPoolCleanup } from "../../../../src/cli/install/pool-cleanup.ts";
import { createPoolStore } from "../../../../src/features/replication/io/btrfs/pool-store.ts";
import type { Snapshot } from "../../../../src/features/replication/pool.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { listLoopDevices, whenDetached } from "../../../disk.ts";
import { perTier } from "../../../tier.ts";
import { until } from "../../../until.ts";
import {
  createPrimary,
  createStandby,
  options,
  poolBytes,
  readStream,
  reopen,
  ship,
  streamOf,
  takeSnapshot,
} from "../pool.contract.ts";
import { BtrfsHost, digest, isolateMounts, sh } from "./btrfs-host.ts";

const skip = await isolateMounts();
const broken = { code: "pool_broken" };

t.test(
  "a snapshot survives a power loss right after it was taken or received",
  { skip },
  async (t) => {
    const [a, b] = [new BtrfsHost(t), new BtrfsHost(t)];
    let [primary, standby] = [await createPrimary(a), await createStandby(b)];
    let base: Snapshot | undefined;
    for (let round = 0; round < perTier({ gate: 3, full: 3, long: 20 }); round++) {
      writeFileSync(join(primary.pathOf("data"), "file"), randomBytes(2 << 20));
      const expected = digest(primary.pathOf("data"));
      const snapshot = await takeSnapshot(primary);
      a.cutPower();
      await a.reboot();
      primary = await reopen(a);
      t.equal(await primary.hasChanges(options), false);
      await ship(primary, standby, snapshot, base);
      writeFileSync(join(b.mountPoint, "unsynced"), "");
      b.cutPower();
      await b.reboot();
      standby = await reopen(b);
      t.notOk(existsSync(join(b.mountPoint, "unsynced")), "the power loss is real");
      t.strictSame(standby.snapshots().at(-1), snapshot);
      t.equal(digest(standby.pathOf("data", snapshot)), expected);
      base = snapshot;
    }
    await primary.deleteSnapshots(primary.snapshots(), options);
    a.cutPower();
    await a.reboot();
    primary = await reopen(a);
    t.strictSame([primary.snapshots(), await primary.hasChanges(options)], [[], true]);
    t.equal((await takeSnapshot(primary)).sequence - 1, base?.sequence);
  },
);

t.test("every kind of write counts as a change, and arrives", { skip }, async (t) => {
  const host = new BtrfsHost(t);
  const [primary, standby] = [await createPrimary(host), await createStandby(new BtrfsHost(t))];
  const plain = host.createDirectory(["some text"]);
  sh(
    plain,
    "ln writes hard; ln -s writes soft; mkfifo pipe; truncate -s 20M sparse; chown 100000:70 . writes",
  );
  sh(plain, `python3 -c 'import os; os.setxattr("writes", "user.key", b"value")'`);
  t.ok((await host.startStore().measure(plain, options)) < 1 << 20, "holes take no space");
  await primary.putVolume("data", plain, options);
  let base = await takeSnapshot(primary);
  await ship(primary, standby, base);
  t.equal(digest(standby.pathOf("data", base)), digest(plain));
  const script = "import mmap, os, sys\nfor line in sys.stdin: exec(line); print(flush=True)";
  using writer = spawn("python3", ["-c", script], { cwd: primary.pathOf("data") });
  for (const statement of [
    'f = os.open("writes", os.O_RDWR); os.write(f, b"x" * 8192)',
    "m = mmap.mmap(f, 4096); m[0] = 1",
    "m[0] = 2",
    'os.pwrite(f, b"synced", 0); os.fsync(f)',
    "os.fchmod(f, 0o600)",
    'os.unlink("soft")',
  ]) {
    t.equal(await primary.hasChanges(options), false);
    writer.stdin.write(`${statement}\n`);
    await once(writer.stdout, "data");
    t.equal(await primary.hasChanges(options), true, statement);
    const snapshot = await takeSnapshot(primary);
    await ship(primary, standby, snapshot, base);
    t.equal(digest(standby.pathOf("data", snapshot)), digest(primary.pathOf("data")));
    base = snapshot;
  }
  const file = join(primary.pathOf("data"), "racing");
  for (let delayMs = 0; delayMs < 50; delayMs += 5) {
    const name = `racing${delayMs}`;
    const write = sleep(delayMs).then(() => writeFileSync(file + delayMs, "x"));
    const [snapshot] = await Promise.all([takeSnapshot(primary), write]);
    const size = statSync(join(primary.pathOf("data", snapshot), name), {
      throwIfNoEntry: false,
    })?.size;
    t.ok(size === 1 || (await primary.hasChanges(options)), "a write during a snapshot");
  }
  sh(primary.pathOf("data"), "btrfs subvolume create nested");
  await t.rejects(takeSnapshot(primary), /leave out \S*data\/nested/);
  await t.rejects(primary.deleteLive(options));
});

/** Splits a send stream into its header and its commands. */
function splitCommands(stream: Buffer): readonly Buffer[] {
  const parts = [stream.subarray(0, 17)];
  for (let at = 17; at < stream.length; at += 10 + stream.readUInt32LE(at))
    parts.push(stream.subarray(at, at + 10 + stream.readUInt32LE(at)));
  return parts;
}

/** Its length, type and CRC-32C, then its attributes. */
function encodeMkdir(path: string): Buffer {
  const inode = [3, 0, 8, 0, ...Buffer.alloc(8)];
  const body = [15, 0, path.length, 0, ...Buffer.from(path), ...inode];
  const command = Buffer.from([body.length, 0, 0, 0, 4, 0, 0, 0, 0, 0, ...body]);
  let crc = 0;
  for (const byte of command) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  command.writeInt32LE(crc, 6);
  return command;
}

t.test("cut, damaged, escaping and stalled streams change no snapshot", { skip }, async (t) => {
  const [a, b] = [new BtrfsHost(t), new BtrfsHost(t)];
  const [primary, standby] = [await createPrimary(a), await createStandby(b)];
  const base = await takeSnapshot(primary);
  await ship(primary, standby, base);
  writeFileSync(join(primary.pathOf("data"), "file"), randomBytes(100_000));
  const snapshot = await takeSnapshot(primary);
  const bytes = await readStream(primary, snapshot, base);
  const parts = splitCommands(bytes);
  const before = digest(join(b.mountPoint, "snapshots"));
  const receive = (chunks: readonly Uint8Array[]) =>
    standby.receive({ snapshot, base }, streamOf(...chunks), options);
  for (const [i, part] of parts.entries()) {
    await t.rejects(receive(parts.slice(0, i)), `cut before command ${i}`);
    await t.rejects(
      receive(parts.with(i, Buffer.from(part.with(-1, (part.at(-1) ?? 0) ^ 1)))),
      `a flipped bit in command ${i}`,
    );
  }
  const escaping = parts.toSpliced(2, 0, encodeMkdir("../../../../stray"));
  await t.rejects(receive(escaping), /not snapshot 1-2/);
  t.notOk(existsSync(join(b.mountPoint, "../stray")));
  const cancellation = new AbortController();
  async function* stalled() {
    yield* parts.slice(0, -1);
    cancellation.abort(new Error("cancelled"));
    await new Promise(() => undefined);
  }
  await t.rejects(standby.receive({ snapshot, base }, stalled(), cancellation), /cancelled/);
  t.equal(digest(join(b.mountPoint, "snapshots")), before);
  t.strictSame(readdirSync(join(b.mountPoint, "scratch")), []);
  await receive(parts);
});

t.test("a program ends with a daemon that is killed", { skip }, async (t) => {
  const tools = import.meta.resolve("../../../../src/features/replication/io/btrfs/tools.ts");
  const script = `import { streamOutput } from "${tools}";
    for await (const pid of streamOutput(["sh", "-c", "echo $$; exec sleep 600"], {})) process.stdout.write(pid);`;
  const daemon = spawn(process.execPath, ["--input-type=module", "--eval", script]);
  const program = `/proc/${Number(await once(daemon.stdout, "data"))}/exe`;
  t.ok(existsSync(program));
  daemon.kill("SIGKILL");
  await until("the program has exited", () => !existsSync(program), { timeoutMs: 20_000 });
});

t.test("opening a pool undoes what a crash has interrupted", { skip }, async (t) => {
  const host = new BtrfsHost(t);
  const pool = await createPrimary(host);
  host.write(pool, "data", "a");
  const [, kept] = [await takeSnapshot(pool), await takeSnapshot(pool)];
  sh(
    host.mountPoint,
    `btrfs subvolume delete snapshots/1-1/v
    mkdir scratch/x; btrfs subvolume snapshot -r live scratch/x/v
    mkdir -p live/.staging/old live/.staging/new; mv live/data live/.staging/old
    touch ../.unfinished`,
  );
  await host.startStore().probe(options);
  const after = await reopen(host);
  t.strictSame([after.snapshots(), host.read(after, "data")], [[kept], ["a"]]);
  const names = ["..", "live", "scratch", "snapshots"].flatMap((name) =>
    readdirSync(join(host.mountPoint, name)),
  );
  t.strictSame(names, ["g", "g.img", "data", "1-2"]);
});

t.test("a pool stays writable on a full host disk after fstrim", { skip }, async (t) => {
  const host = new BtrfsHost(t, { size: "400M" });
  const pool = await createPrimary(host);
  await pool.grow(poolBytes + (32 << 20), options);
  sh(host.dataDirectory, "fstrim skein-pools/g || true");
  t.ok(statSync(host.image).blocks * 512 >= statSync(host.image).size);
  t.throws(() => sh(host.dataDirectory, "cat /dev/zero >fill"), /No space left/);
  sh(pool.pathOf("data"), "head -c 100M /dev/zero >file");
  const snapshot = await takeSnapshot(pool);
  await t.rejects(pool.grow(2 * poolBytes, options), /Free space there/);
  await host.reboot();
  t.equal(statSync(join((await reopen(host)).pathOf("data", snapshot), "file")).size, 100 << 20);
});

t.test(
  "a full pool keeps its snapshots, and works again once it has grown",
  { skip },
  async (t) => {
    const host = new BtrfsHost(t);
    const [primary, standby] = [await createPrimary(host), await createStandby(new BtrfsHost(t))];
    const base = await takeSnapshot(primary);
    await ship(primary, standby, base);
    t.throws(() => sh(primary.pathOf("data"), "cat /dev/zero >fill"), /No space left/);
    const { sizeBytes, usedBytes } = await (await reopen(host)).usage(options);
    t.ok(usedBytes > 0.95 * sizeBytes);
    await primary.grow(2 * poolBytes, options);
    sh(primary.pathOf("data"), "head -c 20M /dev/zero >more");
    const snapshot = await takeSnapshot(primary);
    await t.rejects(ship(primary, standby, snapshot, base), /No space left.*Free space/);
    t.strictSame(standby.snapshots(), [base]);
    await standby.grow(3 * poolBytes, options);
    await ship(primary, standby, snapshot, base);
  },
);

t.test(
  "an image that a container holds is neither attached twice nor deleted",
  { skip },
  async (t) => {
    const host = new BtrfsHost(t);
    const first = await createPrimary(host);
    t.equal(statSync(join(host.mountPoint, "..")).mode & 0o777, 0o700);
    sh(
      host.dataDirectory,
      "mkdir held; mount --bind skein-pools/g/live/data held; umount skein-pools/g",
    );
    await t.rejects(first.hasChanges(options), { code: "pool_unavailable" });
    const pool = await reopen(host);
    t.equal(listLoopDevices(host.image).length, 1);
    await t.rejects(pool.deleteLive(options), /still in use at \S+held/);
    await t.rejects(host.startStore().remove("g", options), /still in use/);
    sh(host.dataDirectory, "umount held skein-pools/g");
    await whenDetached(host.image);
  },
);

t.test("a pool is broken if its file is deleted or cut, or its disk fails", { skip }, async (t) => {
  const host = new BtrfsHost(t);
  let pool = await createPrimary(host);
  rmSync(host.image);
  await t.rejects(pool.usage(options), broken);
  await t.rejects(createStandby(host), broken);
  await host.startStore().remove("g", options);
  pool = await createPrimary(host);
  host.write(pool, "data", "a");
  host.cutPower();
  await t.rejects(pool.hasChanges(options), broken);
  await t.rejects(takeSnapshot(pool), broken);
  await host.reboot();
  writeFileSync(host.image, "the rest");
  await t.rejects(createStandby(host), broken);
  t.equal(statSync(host.image).size, 8, "it is not replaced");
});

t.test("a damaged block fails a scrub, and is not sent", { skip }, async (t) => {
  const host = new BtrfsHost(t);
  let pool = await createPrimary(host);
  writeFileSync(join(pool.pathOf("data"), "file"), "precious".padEnd(65_536));
  const snapshot = await takeSnapshot(pool);
  await pool.scrub(Number.POSITIVE_INFINITY, options);
  await host.reboot();
  const damage = 'import mmap; m = mmap.mmap(0, 0); m[m.find(b"precious")] = 0; m.flush()';
  sh(host.dataDirectory, `python3 -c '${damage}' <>skein-pools/g.img`);
  pool = await reopen(host);
  await t.resolves(pool.scrub(0, options), "none is due");
  await t.rejects(pool.scrub(Number.POSITIVE_INFINITY, options), /uncorrectable/);
  await t.rejects(readStream(pool, snapshot), /Input\/output error.*dmesg/);
});

t.test("pools on a disk that is not mounted are unavailable, not lost", { skip }, async (t) => {
  const host = new BtrfsHost(t, { hasBtrfs: true });
  const pool = await createPrimary(host);
  sh(host.directory, "head -c 50M /dev/zero >btrfs/foreign");
  host.write(pool, "data", "a");
  t.ok((await pool.usage(options)).usedBytes < 1 << 20, "only its own files count");
  await host.reboot();
  sh(host.directory, "umount btrfs");
  const store = host.startStore();
  t.match((await store.probe(options)).unsupported, /--pool-dir: no btrfs file system/);
  await t.rejects(store.open("g", options), { code: "pool_unavailable" });
  await t.rejects(createStandby(host), { code: "pool_unavailable" });
  sh(host.directory, "mount -o loop second btrfs");
  t.equal((await store.probe(options)).unsupported, undefined);
  t.strictSame(host.read(await reopen(host), "data"), ["a"]);
});

t.test("the probe names an engine in another mount namespace", { skip }, async (t) => {
  const host = new BtrfsHost(t);
  const probe = (pid: number) => {
    const hasPath = async (path: string) => existsSync(`/proc/${pid}/root${path}`);
    return createPoolStore(host, { clock, engine: { hasPath } }).probe(options);
  };
  t.equal((await probe(process.pid)).unsupported, undefined);
  t.match((await probe(process.ppid)).unsupported, /does not see .* PrivateTmp/);
});

t.test("uninstalling unmounts pools, and a purge names those it deletes", { skip }, async (t) => {
  for (const hasBtrfs of [false, true]) {
    const host = new BtrfsHost(t, { hasBtrfs });
    await takeSnapshot(await createPrimary(host));
    for (const purge of [false, true]) {
      t.equal((await reopen(host)).snapshots().length, 1);
      const notes: string[] = [];
      const note = (text: string) => void notes.push(text);
      const { steps, paths } = await planPoolCleanup({ ...options, note }, host, { purge });
      t.equal(
        steps.some(({ description }) => description.includes(`DELETE the pool ${paths}`)),
        purge,
      );
      for (const step of steps) await step.apply();
      t.strictSame([host.mountPoint, ...paths].map(existsSync), [false, !purge]);
      t.equal(notes.length, 1);
      t.match(notes[0], "skein volume unpool");
    }
  }
});
