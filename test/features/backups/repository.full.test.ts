import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  watch,
  writeFileSync,
} from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import t, { type Test } from "tap";
import { findResticPrograms } from "../../../scripts/backup-tools.ts";
import { Repository } from "../../../src/features/backups/io/repository.ts";
import { checkRepositoryDirectory } from "../../../src/features/backups/io/repository-directory.ts";
import { findResticProblem } from "../../../src/features/backups/io/restic.ts";
import type { Clock } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { Semaphore } from "../../../src/lib/semaphore.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { createFiles, describeFiles } from "./files.ts";
import { s3Unavailable, sftpUnavailable, startS3, startSftp } from "./servers.ts";

const timeout = 1_200_000;
t.setTimeout(timeout);
const programs = findResticPrograms();
const skip = (programs.length === 0 || process.getuid?.() !== 0) && "needs restic and root";
const options = { signal: new AbortController().signal };
const labels = { host: "shop_data", tags: { note: "a,b=c&d" }, atMs: 1_700_000_000_123 };
const sh = (cwd: string, script: string) =>
  execFileSync("sh", ["-ec", script], { cwd, encoding: "utf8" });
const open = (program: string, address: string, secret: string, clock = systemClock) =>
  new Repository({ program, address, secret, clock });

const mutex = new Semaphore(1);
async function lock() {
  const held = new AsyncDisposableStack();
  held.use(await mutex.acquire(options));
  return held;
}
const create = { knownId: undefined, lock };

async function roundTrip(t: Test, repository: Repository) {
  const directory = shortDirectory(t);
  const path = `${directory}/data`;
  mkdirSync(path);
  sh(path, createFiles);
  await repository.ensure(create, options);
  const { id } = await repository.backup({ ...labels, path }, options);
  t.strictSame(await repository.snapshots({}, options), [{ ...labels, id }]);
  await repository.restore(id, `${directory}/out`, options);
  t.equal(sh(`${directory}/out/data`, describeFiles), sh(path, describeFiles));
  return { id, path };
}

/** Leaves an exclusive lock: restic takes it, and then waits for the new password. */
async function killLockHolder(program: string, address: string) {
  const watcher = watch(`${address}/locks`);
  const env = { RESTIC_PASSWORD: "password" };
  const child = spawn(program, ["--no-cache", "-r", address, "key", "passwd"], { env });
  while (!readdirSync(`${address}/locks`).some((name) => /^\w{64}$/.test(name)))
    await once(watcher, "change");
  watcher.close();
  child.kill("SIGKILL");
  await once(child, "exit");
}

for (const program of programs) {
  t.test(`a directory, with ${program}`, { skip, timeout }, async (t) => {
    const address = `${shortDirectory(t)}/repository`;
    const repository = open(program, address, "password\n");
    await t.rejects(repository.ensure(create, options), /does not exist. Create or mount it/);
    mkdirSync(address);
    const [knownId, other] = await Promise.all(
      [1, 2].map(() => repository.ensure(create, options)),
    );
    t.equal(other, knownId, "two at once create one repository");
    t.equal(readdirSync(`${address}/keys`).length, 1);
    await t.rejects(open(program, address, "other").ensure(create, options), /password is wrong/);
    const { id, path } = await roundTrip(t, repository);

    await killLockHolder(program, address);
    await repository.restore(id, shortDirectory(t), options);
    t.equal(readdirSync(`${address}/locks`).length, 1, "a restore ignores an exclusive lock");
    chmodSync(`${path}/sparse`, 0);
    const next = await repository.backup({ ...labels, path, parent: id }, options);
    t.strictSame(readdirSync(`${address}/locks`), [], "a backup removes it");

    const confined = `${shortDirectory(t)}/restic`;
    const script = `#!/bin/sh\nexec setpriv --bounding-set=-dac_override,-dac_read_search --groups=71 ${program} "$@"`;
    writeFileSync(confined, script, { mode: 0o755 });
    const unread = await open(confined, address, "password").backup(
      { ...labels, path, parent: next.id },
      options,
    );
    t.equal(unread.bytes, next.bytes, "an unchanged file is not opened");
    await t.rejects(
      open(confined, address, "password").backup({ ...labels, path }, options),
      /Cannot read .*data\/sparse, so backup \w+ was discarded/,
    );
    await repository.forget([id, unread.id], options);
    await repository.prune(options);
    const remaining = await repository.snapshots({}, options);
    t.strictSame(remaining, [{ ...labels, id: next.id, parent: id }]);
    await repository.check({ part: 1, parts: 1 }, options);

    sh(
      address,
      "for f in data/*/*; do printf damaged | dd of=$f bs=1 seek=20 conv=notrunc status=none; done",
    );
    await t.rejects(repository.check({ part: 1, parts: 1 }, options), /restic failed/);
    await t.rejects(repository.restore(next.id, shortDirectory(t), options), /restic failed/);
    await t.rejects(repository.ensure({ knownId: "other", lock }, options), /was replaced/);
    rmSync(address, { recursive: true });
    mkdirSync(address);
    await t.rejects(repository.ensure({ knownId, lock }, options), /has disappeared/);
    t.strictSame(readdirSync(address), []);
  });
}

for (const program of programs) {
  t.test(`damaged and undeletable snapshots, with ${program}`, { skip, timeout }, async (t) => {
    const address = shortDirectory(t);
    const repository = open(program, address, "password");
    const openThrough = (script: string) => {
      const wrapper = `${shortDirectory(t)}/restic`;
      writeFileSync(wrapper, `#!/bin/sh\n${script}`, { mode: 0o755 });
      return open(wrapper, address, "password");
    };
    await repository.ensure(create, options);
    const path = shortDirectory(t);
    const older = await repository.backup({ ...labels, path }, options);
    const newer = await repository.backup({ ...labels, atMs: labels.atMs + 1, path }, options);

    chmodSync(`${address}/snapshots`, 0o500);
    const appendOnly = openThrough(`exec setpriv --bounding-set=-dac_override ${program} "$@"`);
    await t.rejects(appendOnly.forget([older.id], options), /could not delete.*`forever`/);

    sh(address, `truncate -s 100 snapshots/${newer.id}*`);
    const expected = { snapshots: [{ ...labels, id: older.id }], unreadable: [newer.id] };
    t.strictSame(await repository.list({ host: labels.host }, options), expected);
    await t.rejects(repository.snapshots({}, options), new RegExp(`snapshots/${newer.id}`));
    const strict = openThrough(`${program} "$@" 2>"$0.log"; cat "$0.log" >&2; test ! -s "$0.log"`);
    t.strictSame(await strict.list({}, options), expected, "also if the warning is an error");
    await t.resolves(repository.backup({ ...labels, path, parent: older.id }, options));
  });
}

t.test("S3 with a private CA", { skip: skip || s3Unavailable, timeout }, async (t) => {
  const { address, secret } = await startS3(t);
  for (const [index, program] of programs.entries()) {
    const at = (path: string, text = secret) =>
      open(program, `${address}/bucket${index}/${path}`, text);
    await roundTrip(t, at("shop"));
    await t.rejects(at("other").open(options), { code: "not_found" });
    await t.rejects(
      at("shop", secret.replace("secret-key", "wrong")).open(options),
      /signature|Access Denied/,
    );
    await t.rejects(at("shop", secret.replace(/CA_.*/s, "")).open(options), /Add CA_CERTIFICATE/);
  }
});

t.test("SFTP with a pinned host key", { skip: skip || sftpUnavailable, timeout }, async (t) => {
  const server = await startSftp(t);
  for (const [index, program] of programs.entries()) {
    const using = (secret: string) => open(program, `${server.address}/${index}`, secret);
    await t.rejects(using(server.withWrongHostKey).ensure(create, options), /is not SSH_HOST_KEY/);
    await t.rejects(using(server.withWrongKey).ensure(create, options), /login failed/);
    await roundTrip(t, using(server.secret));
  }
});

t.test("a silent server", { skip, timeout }, async (t) => {
  const server = createServer((socket) => socket.resume().on("error", () => undefined)).listen(
    0,
    "127.0.0.1",
  );
  t.teardown(() => server.close());
  await once(server, "listening");
  const address = `s3:http://127.0.0.1:${(server.address() as AddressInfo).port}/bucket`;
  const secret =
    "RESTIC_PASSWORD=hidden1\nAWS_ACCESS_KEY_ID=hidden2\nAWS_SECRET_ACCESS_KEY=hidden3";
  const fast: Clock = { ...systemClock, sleep: (ms, wait) => systemClock.sleep(ms / 50, wait) };
  const children = () => readFileSync(`/proc/self/task/${process.pid}/children`, "utf8").trim();
  process.env["RESTIC_KEY_HINT"] = "inherited";
  for (const program of programs) {
    const controller = new AbortController();
    const opening = open(program, address, secret).open(controller);
    await once(server, "connection");
    const inspect = (file: string) => readFileSync(`/proc/${children()}/${file}`, "utf8");
    t.notMatch(inspect("cmdline"), /hidden/);
    t.notMatch(inspect("environ"), /inherited|HOME=/);
    t.ok(Number(inspect("stat").split(" ")[18]) >= 10, "it runs at a low priority");
    t.not(sh("/", `nsenter --uts -t ${children()} hostname`), sh("/", "hostname"));
    controller.abort(new Error("cancelled"));
    await t.rejects(opening, /cancelled/);
    t.equal(children(), "");
    await t.rejects(open(program, address, secret, fast).ensure(create, options), {
      code: "timed_out",
    });
  }
});

t.test("a missing restic and an unmounted disk are named", async (t) => {
  const directory = shortDirectory(t);
  t.match(
    await findResticProblem(directory, { ...options, program: `${directory}/restic` }),
    /apt-get install restic/,
  );
  const fstab = `${directory}/fstab`;
  writeFileSync(fstab, `/dev/a / ext4 defaults\n# /dev/b ${directory} ext4 nofail\n`);
  await checkRepositoryDirectory(directory, fstab);
  writeFileSync(fstab, `/dev/b ${directory}/ ext4 nofail\n`);
  await t.rejects(checkRepositoryDirectory(directory, fstab), /is not mounted/);
});
