import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { buffer } from "node:stream/consumers";
import t from "tap";
import { systemClock } from "../../../src/lib/io/system.ts";
import { unusedBlobTtlMs } from "../../../src/transport/blobs/content-service.ts";
import { openFileBlobStore } from "../../../src/transport/blobs/io/file-store.ts";
import { NetworkError } from "../../../src/transport/index.ts";
import { describeBlob, threeMembers } from "./members.ts";

const large = Buffer.alloc(12 * 2 ** 20, "no power of two");
const small = Buffer.from("hello");

await t.test("concurrent fetches download a blob once from any node that has it", async (t) => {
  const { a, c, signal } = await threeMembers(t);
  for (const bytes of [large, Buffer.alloc(0)]) {
    const blob = await c.content.put([bytes], { signal });
    t.same(blob, describeBlob(bytes));
    await Promise.all([1, 2, 3].map(() => a.content.fetch(blob, { signal })));
    t.ok(bytes.equals(await buffer(a.content.read(blob.digest))));
    t.ok((await openFileBlobStore(a.directory)).has(blob.digest), "also after a restart");
  }
  t.same(c.served, [0, 0]);
  await t.rejects(a.content.fetch(describeBlob(small), { signal }), { code: "not_found" });
});

await t.test("an interrupted fetch resumes at its offset", async (t) => {
  const { a, b, hub, signal } = await threeMembers(t);
  const blob = await b.content.put([large], { signal });
  const onProgress = (bytes: number) => {
    if (bytes < 2 ** 20 || b.served.length > 1) return;
    hub.cut(a.id, b.id);
    hub.heal(a.id, b.id);
  };
  await a.content.fetch(blob, { onProgress, signal });
  t.equal(b.served.length, 2);
  t.ok(Number(b.served[1]) >= 2 ** 20);
  t.ok(large.equals(readFileSync(a.fileOf(blob))));
});

await t.test("cancelling one fetch does not fail a concurrent one", async (t) => {
  const { a, b, signal } = await threeMembers(t);
  const blob = await b.content.put([large], { signal });
  const first = new AbortController();
  const onProgress = (bytes: number) => bytes > 0 && first.abort(new Error("enough"));
  await Promise.all([
    t.rejects(a.content.fetch(blob, { onProgress, signal: first.signal }), /enough/),
    a.content.fetch(blob, { signal }),
  ]);
  t.ok(a.content.has(blob.digest));
});

await t.test("a fetch from an unreachable holder times out and names it", async (t) => {
  let nowMs = 0;
  const clock = { ...systemClock, monotonic: () => (nowMs += 40_000) };
  const { a, b, hub, signal } = await threeMembers(t, clock);
  hub.cut(a.id, b.id);
  await t.rejects(a.content.fetch(describeBlob(small), { from: [b.id], signal }), {
    code: "unreachable",
    message: /0 of 5 bytes.* b: /,
  });
});

await t.test("corrupt data is never accepted as the blob", async (t) => {
  const { a, b, c, signal } = await threeMembers(t);
  const blob = await b.content.put([small], { signal });
  writeFileSync(b.fileOf(blob), "hallo");
  await t.rejects(a.content.fetch(blob, { signal }), /b: .*corrupt/);
  t.notOk(b.content.has(blob.digest), "the holder removes its corrupt copy");
  writeFileSync(b.fileOf(await b.content.put([small], { signal })), "he");
  await t.rejects(a.content.fetch(blob, { signal }), { code: "not_found" });
  t.notOk(b.content.has(blob.digest), "also a truncated copy");
  writeFileSync(b.fileOf(await b.content.put([small], { signal })), "hallo");
  await t.rejects(buffer(b.content.read(blob.digest)), { code: "invalid" });
  t.notOk(b.content.has(blob.digest));
  await c.content.put([small], { signal });
  writeFileSync(`${a.fileOf(blob)}.part`, "xx");
  await a.content.fetch(blob, { from: [c.id], signal });
  t.equal(readFileSync(a.fileOf(blob), "utf8"), "hello", "a corrupt partial download is restarted");
});

await t.test("storeOnQuorum needs exactly a quorum", async (t) => {
  const { a, b, c, hub, signal } = await threeMembers(t);
  const blob = await a.content.put([small], { signal });
  hub.cut(a.id, b.id);
  hub.cut(a.id, c.id);
  await t.rejects(a.content.storeOnQuorum([blob], { signal }), { code: "no_quorum" });
  hub.heal(a.id, c.id);
  await a.content.storeOnQuorum([blob], { signal });
  t.ok(c.store.has(blob.digest));
});

await t.test("storeOnQuorum retries a timed-out request a limited number of times", async (t) => {
  const { a, b, c, hub, signal } = await threeMembers(t);
  const blob = await a.content.put([small], { signal });
  hub.cut(a.id, c.id);
  const request = a.network.request.bind(a.network);
  let slow = Number.POSITIVE_INFINITY;
  a.network.request = async (to, ...rest) => {
    if (to === b.id && slow-- > 0) throw new NetworkError("timed_out", "No response in time.");
    return await request(to, ...rest);
  };
  await t.rejects(a.content.storeOnQuorum([blob], { signal }), /b: No response in time/);
  slow = 1;
  await a.content.storeOnQuorum([blob], { signal });
  t.ok(b.store.has(blob.digest));
});

await t.test("only blobs that are not referenced, held or recently used are removed", async (t) => {
  let nowMs = 0;
  const { a, signal } = await threeMembers(t, { ...systemClock, monotonic: () => nowMs });
  const put = (text: string) => a.content.put([Buffer.from(text)], { signal });
  const left = () =>
    readdirSync(a.directory)
      .map((name) => readFileSync(`${a.directory}/${name}`, "utf8"))
      .sort();
  const [kept, held, used] = await Promise.all([put("kept"), put("held"), put("used"), put("old")]);
  a.content.addRoots(() => [kept]);
  const hold = a.content.hold([held.digest]);
  const sweep = () => a.content.sweep((digest) => digest === kept.digest);
  nowMs = unusedBlobTtlMs - 1;
  a.content.has(used.digest);
  await sweep();
  t.same(left(), ["held", "kept", "old", "used"]);
  nowMs += 1;
  await sweep();
  t.same(left(), ["held", "kept", "used"]);
  for (const { digest } of [kept, held, used]) await a.content.drop(digest);
  t.same(left(), ["held", "kept"]);
  hold[Symbol.dispose]();
  nowMs += unusedBlobTtlMs;
  await sweep();
  t.same(left(), ["kept"]);
});
