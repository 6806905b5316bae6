import { readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { openWaitMs, readTimeoutMs } from "../../../src/features/logs/saved/log-saver.ts";
import { retention } from "../../../src/features/logs/saved/retention.ts";
import { serviceKey, taskId } from "../../../src/lib/index.ts";
import { clusterOf, task } from "../../builders.ts";
import { hasWhole } from "../../match-whole.ts";
import { startLogCluster } from "./log-cluster.ts";

const since = new Date(0).toISOString();
const first = task();
const second = task({ id: taskId("t2"), revision: 2, createdAtMs: 2 });
const third = task({ id: taskId("t3"), revision: 3, createdAtMs: 3 });

t.test("replaced tasks are read in order with since, and the last one with previous", async (t) => {
  const { run, remove, pruneTasks, read, open, clock } = startLogCluster(t);
  await remove(await run(first, ["a1", "a2"]));
  const orphan = await run(second, ["b1", "b2"]);
  const removedSince = new Date(clock.now()).toISOString();
  pruneTasks();
  await remove(orphan);
  await run(third, ["c1"]);

  t.strictSame(await read({}), ["c1"]);
  t.strictSame(await read({ since }), ["a1", "a2", "b1", "b2", "c1"]);
  t.strictSame(await read({ removedSince }), ["b1", "b2", "c1"]);
  t.strictSame(await read({ since, match: "2" }), ["a2", "b2"]);
  t.strictSame(await read({ since, object: "shop/web/t1" }), ["a1", "a2"]);
  t.strictSame(await read({ previous: "true" }), ["b1", "b2"]);
  hasWhole(t, await Array.fromAsync(open({ since, tail: 1 })), [
    { text: "a2", task: "web.1", node: "n1", revision: 1, isRetired: true },
    { text: "b2", revision: 2, isRetired: true },
    { text: "c1", revision: 3, isRetired: false },
  ]);
});

t.test("the containers of one task form one log", async (t) => {
  const { run, remove, read } = startLogCluster(t);
  await remove(await run(first, ["a1", "a2"]));
  await remove(await run(first, ["side"], { container: "sidecar" }));
  await run(first, ["b1"], { restarts: 1 });

  t.strictSame(await read({ since }), ["a1", "a2", "b1"]);
  t.strictSame(await read({ since, tail: 2 }), ["a2", "b1"]);
  t.strictSame(await read({ previous: "true" }), ["a1", "a2"]);
  t.strictSame(await read({ since, object: "shop/web", container: "sidecar" }), ["side"]);
});

t.test("following repeats no line when a container is saved meanwhile", async (t) => {
  const { run, remove, pruneTasks, open, read, clock } = startLogCluster(t);
  await remove(await run(first, ["a"]));
  pruneTasks();
  const followed = await run(second, ["b"]);
  const lines = open({ since, follow: "true", tail: 5 })[Symbol.asyncIterator]();
  t.has(await lines.next(), { value: { text: "a" } });
  t.has(await lines.next(), { value: { text: "b" } });
  await remove(followed);
  t.strictSame(await read({ since }), ["a", "b"]);
  await run(second, ["c"], { restarts: 1 });
  const next = lines.next();
  // The stream reopens on a timer, which it sets after reading real files.
  while ((await Promise.race([next, clock.advance(250)])) === undefined);
  t.has(await next, { value: { text: "c" } });
});

t.test("a container that is saved but not removed is read once", async (t) => {
  const { run, read, holder, signal } = startLogCluster(t);
  holder.host.crash(await run(first, ["a"]), 1);
  for (const container of await holder.runtime.list({ signal }))
    await holder.saver.beginSave(container);
  await holder.saver[Symbol.asyncDispose]();
  t.equal((await holder.store.list()).length, 1);
  t.strictSame(await read({ since }), ["a"]);
});

t.test(
  "a removed service is found while its project exists, within the token's namespaces",
  async (t) => {
    const { run, remove, pruneTasks, read, deploy, submit } = startLogCluster(t);
    deploy({ name: "db" });
    const id = await run(first, ["a"]);
    submit({ kind: "remove_services", services: [first.service] });
    await remove(id);
    pruneTasks();

    t.strictSame(await read({ since, object: "shop/web" }), ["a"]);
    t.strictSame(await read({ since }, ["shop"]), ["a"]);
    t.strictSame(await read({ since }, ["other"]), []);
    await t.rejects(read({ since, object: "shop/typo" }), { code: "not_found" });
  },
);

t.test("a recreated namespace reads nothing of its predecessor", async (t) => {
  const { run, remove, pruneTasks, read, deploy, submit, holder, signal } = startLogCluster(t);
  await remove(await run(first, ["saved"]));
  pruneTasks();
  const stopping = await run(second, ["stopping"]);
  t.strictSame(await read({ since }), ["saved", "stopping"]);
  const stale = holder.state.get();

  submit({ kind: "remove_namespace", namespace: "shop" });
  deploy();
  t.strictSame(await read({ since }), [], "while its containers stop");
  await remove(stopping);
  pruneTasks();
  t.strictSame(await read({ since }), [], "after they are removed");

  const current = holder.state.get();
  holder.state.set(stale);
  t.strictSame(await read({ since }), [], "from a node that missed the deletion");
  holder.state.set(current);
  await holder.store.prune({ signal });
  t.strictSame(readdirSync(holder.directory), []);
});

t.test("the log of a container that outlives its namespace is never written", async (t) => {
  const { run, remove, submit, holder } = startLogCluster(t);
  const stopping = await run(first, ["private"]);
  submit({ kind: "remove_namespace", namespace: "shop" });
  await remove(stopping);
  await holder.saver[Symbol.asyncDispose]();
  t.strictSame(await holder.store.list(), []);
});

t.test("a node that does not respond is reported", async (t) => {
  const { change, open } = startLogCluster(t);
  change((state) => ({ ...state, nodes: clusterOf("n1", "n2", "down").nodes }));
  const entries = await Array.fromAsync(open({ since }), ({ node, reason }) => ({ node, reason }));
  t.strictSame(entries, [{ node: "down", reason: "unlisted" }]);
});

t.test("a removal does not wait for the copy, and a read that hangs keeps its lines", async (t) => {
  const { run, remove, read, holder, clock } = startLogCluster(t);
  holder.runtime.logs = async function* () {
    yield { stream: "stdout", timeMs: 1, text: "a" };
    await Promise.withResolvers().promise;
  };
  await remove(await run(first, []));
  await clock.advance(readTimeoutMs);
  t.strictSame(await read({ since }), ["a"]);
});

t.test("a log that never opens does not keep its container", async (t) => {
  const { run, remove, holder, clock } = startLogCluster(t);
  let reading: AbortSignal | undefined;
  holder.runtime.logs = async function* (_, { signal }) {
    reading = signal;
    yield await Promise.withResolvers<never>().promise;
  };
  const removal = remove(await run(first, []));
  await clock.advance(openWaitMs);
  await removal;
  t.strictSame(holder.host.containers, []);
  await clock.advance(readTimeoutMs);
  t.equal(reading?.aborted, true);
});

t.test("a log that opens too late is closed", async (t) => {
  const { run, remove, holder, clock } = startLogCluster(t);
  const opened = Promise.withResolvers<void>();
  let isClosed = false;
  holder.runtime.logs = async function* () {
    await opened.promise;
    try {
      yield { stream: "stdout", timeMs: 1, text: "a" };
    } finally {
      isClosed = true;
    }
  };
  const removal = remove(await run(first, []));
  await clock.advance(readTimeoutMs);
  await removal;
  opened.resolve();
  await clock.advance(0);
  t.ok(isClosed);
});

t.test("of a huge log the end is saved", async (t) => {
  const { run, remove, read } = startLogCluster(t);
  const lines = [..."abcdefghijkl"].map((letter) => letter.repeat(retention.maxBytesPerLog / 8));
  await remove(await run(first, lines));
  t.equal((await read({ since })).map((text) => text[0]).join(""), "efghijkl");
});

t.test("files are private, survive damage to others, and expire", async (t) => {
  const { run, remove, read, holder, clock, signal } = startLogCluster(t);
  const { directory, files, store } = holder;
  await remove(await run(first, ["a"]));
  await read({ since });
  writeFileSync(join(directory, "damaged.json"), "{");
  writeFileSync(join(directory, "incomplete.jsonl.gz"), "");
  t.strictSame(await files.load(), await store.list());
  const modeOf = (name: string) => statSync(join(directory, name)).mode & 0o777;
  t.strictSame([".", ...readdirSync(directory)].map(modeOf), [0o700, 0o600, 0o600]);

  await clock.advance(retention.maxAgeMs);
  await store.prune({ signal });
  t.strictSame(await read({ since }), ["a"]);
  await clock.advance(1);
  await store.prune({ signal });
  t.strictSame(readdirSync(directory), []);
});

t.test("on a full disk, logs are deleted and none is saved", async (t) => {
  const { run, remove, read, holder, signal } = startLogCluster(t);
  await remove(await run(first, ["a"]));
  t.strictSame(await read({ since }), ["a"]);
  holder.files.freeBytes = async () => retention.reservedBytes - 1;
  await holder.store.prune({ signal });
  t.strictSame(readdirSync(holder.directory), []);
  await remove(await run(second, ["b"]));
  t.strictSame(await read({ since }), []);
});

t.test("a noisy service or namespace evicts its own logs", async (t) => {
  const { run, remove, read, deploy, holder, signal } = startLogCluster(t);
  const write = holder.files.write.bind(holder.files);
  const bytes = retention.maxTotalBytes / 6;
  holder.files.write = async (log, lines) => ({
    ...(await write(log, lines)),
    bytes: Math.floor(bytes),
  });
  let count = 0;
  async function save(namespace: string, name: string) {
    count += 1;
    deploy({ namespace, name });
    const next = task({ id: taskId(`t${count}`), service: serviceKey(namespace, name) });
    await remove(await run(next, [`${name} ${count}`]));
    await read({ since });
    await holder.store.prune({ signal });
  }
  await save("shop", "quiet");
  for (let crash = 0; crash < 8; crash += 1) await save("shop", "noisy");
  for (const name of "abcdefgh") await save("other", name);

  t.strictSame((await read({ since, namespace: "shop" })).sort(), ["noisy 9", "quiet 1"]);
  t.equal((await holder.store.list()).length, 6);
});

t.test("a revision or a run is read alone, whenever its containers were removed", async (t) => {
  const { run, remove, pruneTasks, read } = startLogCluster(t);
  await remove(await run({ ...first, run: 7 }, ["a"]));
  await remove(await run(second, ["b"]));
  pruneTasks();
  await run(third, ["c"]);
  t.strictSame(await read({ object: "shop/web/revision=2" }), ["b"]);
  t.strictSame(await read({ object: "shop/web/run=7" }), ["a"]);
  t.strictSame(await read({ object: "shop/web/run=8" }), [], "a run may have had no task");
  await t.rejects(read({ object: "shop/other/run=7" }), /not found/);
});
