import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { gunzipSync } from "node:zlib";
import t, { type Test } from "tap";
import { describeDeletion } from "../../../src/features/volumes/deletion.ts";
import { writeArchiveFile } from "../../../src/features/volumes/io/archive-file.ts";
import { Cell, type Clock, serviceKey, whenCell } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { MountSpec } from "../../../src/model/spec/index.ts";
import { task, template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { matchWhole } from "../../match-whole.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { notFull } from "../../tier.ts";
import { writeFiles } from "../file-sync/files.ts";
import { mount } from "./operations.ts";
import { archiveOf, createVolumeFixture } from "./volume-fixture.ts";

type VolumeFixture = Awaited<ReturnType<typeof createVolumeFixture>>;

const baseRequest = { params: { volume: "data" }, query: {}, author: "test" };
const copy = ({ c, signal }: VolumeFixture, more = {}) =>
  Array.fromAsync(
    c.handlers.copyVolume.handle({ ...baseRequest, body: { to: "b", ...more }, signal }),
  );

async function importText({ c, members, signal }: VolumeFixture, archive: Buffer) {
  const blobs = [await members.c.content.put([archive], { signal })];
  await Array.fromAsync(
    c.handlers.importVolume.handle({
      ...baseRequest,
      body: { pieces: blobs, replace: true },
      signal,
    }),
  );
}

async function failsAfterTestImport(archive: Buffer, _signal: AbortSignal, name: string) {
  if (name === "data") throw new Error("no space left");
  return archive;
}

function start({ a, world, signal }: VolumeFixture, more: Partial<MountSpec> = {}) {
  const mounts: MountSpec[] = [
    { kind: "volume", source: "data", target: "/a", readOnly: false, ...more },
  ];
  const [{ id } = task()] = world.running();
  return a.prestart(
    { taskId: id, name: "web", labels: {}, template: template({ mounts }) },
    { signal },
  );
}

t.test("a copy stops the task, and restarts it on the target", async (t) => {
  const fixture = await createVolumeFixture(t);
  const { a, b, world, members } = fixture;
  b.hooks.onWrite = async (archive) => {
    t.strictSame(world.perNode(), {});
    return archive;
  };
  await copy(fixture);
  t.strictSame(world.perNode(), { b: 1 });
  for (const { files } of [a, b]) t.match(String(files.get("data")), "original");
  t.strictSame([...members.a.store.digests(), ...members.b.store.digests()], [], "no blob remains");
  await t.rejects(
    copy(fixture, { to: "a" }),
    /a already has .*export data .* --node a\n.*--replace/,
  );
});

t.test("a copy to a cordoned node is refused, since the task could not follow", async (t) => {
  const fixture = await createVolumeFixture(t);
  const { world, b, settle } = fixture;
  world.submit({ kind: "cordon_node", nodeId: b.id, isCordoned: true });
  settle();
  await t.rejects(copy(fixture), /b is cordoned/);
  t.strictSame(world.perNode(), { a: 1 });
});

t.test("a failed copy leaves the task on its node and records an event", async (t) => {
  const faults: Record<string, (fixture: VolumeFixture, client: AbortController) => void> = {
    "does not respond. Check its daemon and network.$": ({ hub, b, c }) => hub.cut(b.id, c.id),
    "The command was interrupted": (_, client) => client.abort(),
    "b is not responding": ({ world, settle }) => {
      world.setMember("b", "failed");
      settle();
    },
  };
  for (const [message, fault] of Object.entries(faults)) {
    const fixture = await createVolumeFixture(t);
    const client = new AbortController();
    const removed = new Promise((resolve) => {
      fixture.b.store.remove = async (name) => resolve(name);
    });
    fixture.b.hooks.onWrite = async (_, signal) => {
      await Promise.all([once(signal, "abort"), fault(fixture, client)]);
      throw signal.reason;
    };
    await t.rejects(copy({ ...fixture, signal: client.signal }), new RegExp(message));
    t.strictSame(fixture.world.perNode(), { a: 1 });
    matchWhole(t, await fixture.waitForEvents(1), [/^VolumeWorkFailed: .*tasks restart on a/]);
    t.equal(await removed, "data", "the partial copy is removed");
  }
});

t.test(
  "a leftover copy can replace the current data by export and import, but not by copy",
  async (t) => {
    const fixture = await createVolumeFixture(t);
    await copy(fixture);
    await t.rejects(
      copy(fixture, { from: "a", to: "b", replace: true }),
      /volume export data data-a\.tgz --node a\nThen: skein volume import data data-a\.tgz --node b --replace$/,
    );
  },
);

t.test("a leftover copy is still marked after its service is removed", async (t) => {
  const fixture = await createVolumeFixture(t);
  await copy(fixture);
  fixture.world.submit({ kind: "remove_services", services: [web] });
  fixture.settle();
  const { volumes } = await fixture.c.handlers.listVolumes.handle({
    body: undefined,
    ...baseRequest,
    params: {},
    signal: fixture.signal,
  });
  t.strictSame(
    volumes.map(({ node, status, wasLeft }) => [node, status, wasLeft]),
    [
      ["a", "unused", true],
      ["b", "unused", undefined],
    ],
  );
});

t.test("a copy that differs from the original is not used", async (t) => {
  const fixture = await createVolumeFixture(t);
  fixture.b.hooks.onWrite = () => archiveOf("origami!");
  await t.rejects(copy(fixture), /differs from the original/);
  t.strictSame(fixture.world.perNode(), { a: 1 });
});

t.test("a copy is verified if only the engine reads it as the original was read", async (t) => {
  const fixture = await createVolumeFixture(t);
  const { store } = fixture.b;
  const readByEngine = store.read;
  store.read = async function* (name, options) {
    yield* options.path === "." ? readByEngine(name, options) : [await archiveOf("by tar")];
  };
  await t.resolves(copy(fixture));
});

t.test("a restarted daemon releases its earlier lock", async (t) => {
  const { world, settle, waitForEvents, a, c } = await createVolumeFixture(t);
  const lock = { id: "old", holder: c.id, volumes: ["data"], nodes: [a.id], purpose: "exported" };
  world.submit({ kind: "lock_volumes", lock });
  settle();
  t.strictSame(world.perNode(), {});
  matchWhole(t, await waitForEvents(1), ["c went down while data was being exported"]);
  t.strictSame(world.perNode(), { a: 1 });
});

t.test(
  "an import deletes nothing for a bad archive, and no task starts on a partial import",
  async (t) => {
    const fixture = await createVolumeFixture(t);
    const archive = await archiveOf("imported");
    await t.rejects(importText(fixture, archive.subarray(0, 1_024)), /is truncated/);
    t.match(String(fixture.a.files.get("data")), "original");
    await t.resolves(start(fixture));
    fixture.a.hooks.onWrite = failsAfterTestImport;
    await t.rejects(importText(fixture, archive), /no space left/);
    await t.rejects(start(fixture), /is incomplete/);
    fixture.a.hooks.onWrite = async (bytes) => bytes;
    await importText(fixture, archive);
    await t.resolves(start(fixture));
  },
);

t.test("an incomplete volume that the engine has lost is listed, and can be removed", async (t) => {
  const fixture = await createVolumeFixture(t);
  const { a, signal } = fixture;
  a.hooks.onWrite = failsAfterTestImport;
  await t.rejects(importText(fixture, await archiveOf("imported")), /no space left/);
  await a.store.remove("data", fixture);
  await t.rejects(start(fixture), /skein volume rm data --node a/);
  const request = { ...baseRequest, body: undefined, signal };
  matchWhole(t, (await a.handlers.listVolumes.handle({ ...request, params: {} })).volumes, [
    { status: "incomplete" },
  ]);
  await a.handlers.removeVolume.handle({ ...request, query: { node: "a" } });
  await t.resolves(start(fixture));
});

t.test("the volume of a scaled-down replica is kept until it is removed", async (t) => {
  const fixture = await createVolumeFixture(t, {
    mode: { kind: "replicated", replicas: 3 },
    placement: { constraints: [], maxReplicasPerNode: 1 },
  });
  const { a, b, c, world, settle, signal } = fixture;
  for (const { store } of [b, c]) await store.create({ name: "data" }, { signal });
  const request = { ...baseRequest, body: undefined, signal };
  const listed = async () =>
    (await a.handlers.listVolumes.handle({ ...request, params: {} })).volumes;
  const remove = (node: string) => a.handlers.removeVolume.handle({ ...request, query: { node } });
  await t.rejects(remove("c"), /is used by shop\/web/);

  world.scale(2);
  settle();
  const kept = (await listed()).filter(({ status }) => status !== "used");
  matchWhole(t, kept, [{ status: "kept" }]);
  const node = kept[0]?.node ?? "";
  const [busy = ""] = Object.keys(world.perNode());
  await t.rejects(copy(fixture, { from: busy, to: node, replace: true }), /with data of its own/);
  await t.rejects(remove(busy), /is used by shop\/web/);
  await remove(node);
  matchWhole(t, await listed(), [{ status: "used" }, { status: "used" }]);

  world.scale(0);
  settle();
  const statuses = (await listed()).map(({ status }) => status);
  t.strictSame(
    statuses.toSorted(),
    ["kept", "used"],
    "a service with zero replicas still uses its first volume",
  );
});

t.test("the volume of an earlier revision can be removed, which ends that revision", async (t) => {
  const { a, world, settle, signal } = await createVolumeFixture(t);
  const request = { ...baseRequest, body: undefined, signal };
  const remove = () => a.handlers.removeVolume.handle({ ...request, query: { node: "a" } });
  world.put({
    mode: { kind: "replicated", replicas: 1 },
    template: template({ mounts: [mount("new")] }),
  });
  settle();
  await t.rejects(remove(), /is used by shop\/web/, "the update may still fail");
  world.run(60_000, undefined, 3_000);
  settle();
  const { volumes } = await a.handlers.listVolumes.handle({ ...request, params: {} });
  matchWhole(
    t,
    volumes.map((view) => describeDeletion(view, volumes)),
    [/earlier revisions of shop\/web/],
  );
  await remove();
  t.throws(
    () => world.submit({ kind: "roll_back_service", service: web, revision: 1, nowMs: world.now }),
    /has no revision 1/,
  );
});

t.test(
  "an import replaces nothing while an unreachable node may be the intended one",
  async (t) => {
    const fixture = await createVolumeFixture(t, { template: template() });
    const archive = await archiveOf("imported");
    fixture.hub.cut(fixture.b.id, fixture.c.id);
    await t.rejects(importText(fixture, archive), /b may have one too.*--node/);
    t.match(String(fixture.a.files.get("data")), "original");
    fixture.hub.heal(fixture.b.id, fixture.c.id);
    await importText(fixture, archive);
    t.strictSame(fixture.a.filled, ["data"]);
  },
);

t.test("a volume with different options is rejected or reported", async (t) => {
  const fixture = await createVolumeFixture(t);
  const driver = (word: string) => ({
    name: "local",
    options: { type: "cifs", o: `password=${word}` },
  });
  await t.rejects(
    start(fixture, { driver: driver("a") }),
    /is local \(no options\).*password=\(hidden\)/,
  );
  await fixture.a.store.create(
    { name: "far", options: driver("a").options, isForeign: true },
    fixture,
  );
  await start(fixture, { source: "far", driver: driver("a") });
  await t.rejects(start(fixture, { source: "far", driver: driver("b") }), /another password/);
  await start(fixture, { source: "far" });
  matchWhole(t, await fixture.waitForEvents(1), [/^VolumeUnexpected: .*created outside Skein/]);
});

t.test("a node never creates an external volume", async (t) => {
  const fixture = await createVolumeFixture(t, { volumes: { old: { isExternal: true } } });
  await t.rejects(
    start(fixture, { source: "old" }),
    /does not exist on a.*docker volume create old/,
  );
  t.equal(await fixture.a.store.find("old", fixture), undefined);
  await fixture.a.store.create({ name: "old", isForeign: true }, fixture);
  await t.resolves(start(fixture, { source: "old" }));
});

t.test("a missing directory is created, unless another node may have it", async (t) => {
  const fixture = await createVolumeFixture(t, { requiredPaths: ["/no/never"] });
  const bind = (source: string, more = {}) => start(fixture, { kind: "bind", source, ...more });
  fixture.b.paths.add("/no/theirs");
  await t.rejects(bind("/no/theirs"), /b has it/);
  const offered = await whenCell(fixture.b.probes, (all) => all.length > 0, fixture);
  t.strictSame(offered, [{ name: "/no/theirs", isThere: true }], "that node reports the path");
  await bind("/no/new");
  await t.rejects(bind("/no/never"), /does not exist on a/);
  fixture.hub.cut(fixture.a.id, fixture.c.id);
  await t.rejects(bind("/no/unknown"), /c may have it/);
  await bind("/no/asked", { createsSource: true });
  t.strictSame([...fixture.a.paths], ["/no/new", "/no/asked"]);
});

const named = (day: number) => `data@a.2030010${day}T000000Z.tar.gz`;

/** A fixture with daily exports, the last of which was on day 2. */
async function exporting(t: Test, createdOnDay?: number) {
  const directory = writeFiles(shortDirectory(t), { [named(1)]: "", [named(2)]: "", notes: "" });
  const time = { day: createdOnDay ?? 2 };
  const polls = new Cell(0);
  const clock: Clock = {
    now: () => Date.UTC(2030, 0, 1) + (time.day - 1) * 86_400_000,
    monotonic: () => clock.now(),
    sleep: async (_ms, { signal }) => {
      await systemClock.sleep(5, { signal });
      polls.set(polls.get() + 1);
    },
  };
  const how = { cron: "@daily", timezone: "UTC", keep: 2, directory, stops: true } as const;
  return {
    directory,
    time,
    polls,
    ...(await createVolumeFixture(
      t,
      { volumes: { data: { export: how } } },
      clock,
      createdOnDay && clock.now(),
    )),
  };
}

t.test("exports catch up on a missed time, rotate, and report failures", async (t) => {
  const { a, world, waitForEvents, directory, time } = await exporting(t);
  time.day = 5;
  matchWhole(t, await waitForEvents(1), [/^VolumeExported/]);
  t.match(String(gunzipSync(readFileSync(join(directory, named(5))))), "original");
  a.files.set("data", (await archiveOf("cut")).subarray(0, 600));
  time.day = 6;
  t.match((await waitForEvents(2))[1], /^VolumeExportFailed: .*is truncated/);
  t.strictSame(readdirSync(directory), [named(2), named(5), "notes"]);
  t.strictSame(world.perNode(), { a: 1 });
  matchWhole(t, a.warnings(), [
    { message: /last export of the volume data has failed.*is truncated/ },
  ]);

  a.files.set("data", await archiveOf("repaired"));
  rmSync(directory, { recursive: true });
  time.day = 7;
  await waitForEvents(3);
  matchWhole(t, a.warnings(), [{ message: /The directory \S+ does not exist/ }]);
  mkdirSync(directory);
  time.day = 8;
  t.match((await waitForEvents(4))[3], /^VolumeExported/);
  t.strictSame(a.warnings(), [], "the warning clears after a success");
});

t.test("the warning of a failed export outlasts a restart, until one succeeds", async (t) => {
  const fixture = await exporting(t);
  const { a, members, waitForEvents, directory, time } = fixture;
  await passTo(fixture, 2);
  rmSync(directory, { recursive: true });
  time.day = 3;
  await waitForEvents(1);
  await passTo(fixture, 3);
  await a[Symbol.asyncDispose]();
  const restarted = fixture.startMember(members.a);
  await passTo(fixture, 3);
  matchWhole(t, restarted.warnings(), [{ message: /The directory \S+ does not exist/ }]);

  mkdirSync(directory);
  time.day = 4;
  t.match((await waitForEvents(2))[1], /^VolumeExported/);
  await passTo(fixture, 4);
  await restarted[Symbol.asyncDispose]();
  t.strictSame(fixture.startMember(members.a).warnings(), []);
});

t.test("no export catches up on times before the service was created", async (t) => {
  const { waitForEvents, time, polls, signal } = await exporting(t, 5);
  await whenCell(polls, (count) => count > 100, { signal });
  time.day = 6;
  t.match((await waitForEvents(1))[0], named(6));
});

/** Sets the clock, and waits until the export loop has seen that several times. */
async function passTo({ time, polls, signal }: Awaited<ReturnType<typeof exporting>>, day: number) {
  time.day = day;
  const from = polls.get();
  await whenCell(polls, (count) => count > from + 200, { signal });
}

t.test("exports continue after the clock has jumped ahead and back", async (t) => {
  const fixture = await exporting(t);
  for (const [i, day] of [3, 366, 4, 5].entries()) {
    fixture.time.day = day;
    await fixture.waitForEvents(i + 1);
  }
  t.strictSame(readdirSync(fixture.directory), [named(4), named(5), "notes"]);
});

t.test("rotation keeps the exports that were made last, whatever their dates", async (t) => {
  const fixture = await exporting(t);
  // The clock is a year ahead for the second export.
  for (const [i, day] of [3, 366, 4].entries()) {
    fixture.time.day = day;
    await fixture.waitForEvents(i + 1);
  }
  const misdated = "data@a.20310101T000000Z.tar.gz";
  t.strictSame(readdirSync(fixture.directory), [named(4), misdated, "notes"]);
});

t.test("an export waits for a job on its volume, and warns if that takes long", async (t) => {
  const fixture = await exporting(t);
  const { world, settle, waitForEvents } = fixture;
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  world.put({ name: "cron", mode, template: template({ mounts: [mount("data")] }) });
  settle();
  await passTo(fixture, 3);
  t.strictSame([await waitForEvents(0), world.perNode()], [[], { a: 1 }]);
  fixture.time.day = 3.1;
  t.match((await waitForEvents(1))[0], /^VolumeExportFailed: .*job shop\/cron is using/);
  const [{ id } = task()] = world.running(serviceKey("shop", "cron"));
  world.setStatus(id, { phase: "completed", exitCode: 0 });
  settle();
  t.match((await waitForEvents(2))[1], /^VolumeExported/);
});

t.test("a failed export is retried before the next one is due", async (t) => {
  const fixture = await exporting(t);
  const { waitForEvents, directory, time } = fixture;
  await passTo(fixture, 2);
  rmSync(directory, { recursive: true });
  time.day = 3;
  await waitForEvents(1);
  mkdirSync(directory);
  time.day = 3.01;
  matchWhole(t, await waitForEvents(2), [/^VolumeExportFailed/, /^VolumeExported/]);
});

t.test("the empty volume in place of lost data is not exported", async (t) => {
  const { a, world, settle, waitForEvents, time } = await exporting(t);
  a.files.delete("data");
  world.submit({ kind: "mark_storage", name: "data", nodeId: a.id, isMissing: true });
  settle();
  time.day = 3;
  matchWhole(t, await waitForEvents(1), [/^VolumeExportFailed: .*data is missing/]);
});

for (const [how, startOver] of Object.entries<(fixture: VolumeFixture) => unknown>({
  emptied: ({ a }) => a.files.delete("data"),
  recreated: ({ a }) => Object.assign(a.store, { probe: async () => ({ identity: "another" }) }),
  reset: ({ a, world, settle }) => {
    for (const node of ["b", "c"]) world.drain(node);
    world.submit({ kind: "reset_storage", name: "data", nodes: [a.id] });
    settle();
    settle();
  },
})) {
  t.test(
    `exports of a volume that was ${how} spare the last archive of the earlier data`,
    async (t) => {
      const fixture = await exporting(t);
      for (const day of [3, 4, 5, 6, 7]) {
        if (day === 4) startOver(fixture);
        fixture.time.day = day;
        t.match((await fixture.waitForEvents(day - 2)).at(-1), /^VolumeExported/);
      }
      t.strictSame(
        [3, 5].map((day) => readdirSync(fixture.directory).includes(named(day))),
        [true, false],
      );
    },
  );
}

t.test("a stalled export is aborted, and its tasks restart", async (t) => {
  const { a, world, waitForEvents, time } = await exporting(t);
  a.store.read = async function* () {
    time.day += 0.5;
    yield await new Promise<never>(() => undefined);
  };
  time.day = 3;
  matchWhole(t, await waitForEvents(1), [/^VolumeExportFailed: .*No progress/]);
  t.strictSame(world.perNode(), { a: 1 });
});

t.test("no export stops the tasks of a volume in memory, which would empty it", async (t) => {
  const fixture = await exporting(t);
  await fixture.a.store.remove("data", fixture);
  await fixture.a.store.create({ name: "data", options: { type: "tmpfs" } }, fixture);
  fixture.time.day = 3;
  matchWhole(t, await fixture.waitForEvents(1), [/^VolumeExportFailed: .*in memory/]);
});

t.test(
  "writeArchiveFile reserves space on the data disk, but not on other disks",
  { skip: notFull ?? false },
  async (t) => {
    const other = shortDirectory(t);
    const small = writeFiles(join(other, "small"), {});
    if (spawnSync("mount", ["-t", "tmpfs", "-o", "size=1m", "tmpfs", small]).status !== 0) {
      return void t.pass("a small disk", { skip: "needs permission to mount" });
    }
    using _mounted = { [Symbol.dispose]: () => void spawnSync("umount", [small]) };
    const write = (name: string, dataDirectory: string) =>
      writeArchiveFile(
        join(small, name),
        { read: () => Readable.from([Buffer.alloc(1_024)]), lineage: "a" },
        {
          dataDirectory,
          clock: systemClock,
          signal: new AbortController().signal,
        },
      );
    await t.rejects(write("a", small), /: 1 MiB free/);
    await t.resolves(write("b", other));
  },
);
