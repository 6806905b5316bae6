import fs, {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { dirname, join } from "node:path";
import { mock } from "node:test";
import t, { type Test } from "tap";
import {
  ChangeQueue,
  emptyQueue,
  maxQueuedChanges,
  type QueuedChange,
} from "../../../src/features/offline-queue/index.ts";
import { openChangeQueue } from "../../../src/features/offline-queue/io/intent-file.ts";
import { serviceSpec, template } from "../../builders.ts";

function change(text = "web:1"): Omit<QueuedChange, "number"> {
  const specs = [serviceSpec({ template: template({ image: text }) })];
  const command = { kind: "put_services", specs, nowMs: 5, expected: { "shop/web": [0] } } as const;
  return { proposalId: `p-${text}`.slice(0, 64), author: "token t1", takenAtMs: 1_000, command };
}

function open(t: Test) {
  const file = join(t.testdir(), "intents");
  const fatal: unknown[] = [];
  const damaged: string[] = [];
  const onFatal = (error: unknown) => fatal.push(error);
  const onDamaged = (movedTo: string) => damaged.push(movedTo);
  return { file, fatal, damaged, open: () => openChangeQueue({ file, onFatal, onDamaged }) };
}

t.test("queued, refused and cancelled changes keep their state across a restart", (t) => {
  const on = open(t);
  const queue = on.open();
  const [first, second, third] = [1, 2, 3].map((n) => queue.enqueue(change(`web:${n}`)));
  if (first === undefined || second === undefined || third === undefined) throw new Error("taken");
  queue.markRefused(second, { code: "conflict", message: "changed" });
  queue.cancel(third.number);
  const again = on.open();
  t.strictSame(again.changes.get(), [
    first,
    { ...second, refusal: { code: "conflict", message: "changed" } },
  ]);
  again.cancel(1);
  again.cancel(2);
  t.equal(on.open().enqueue(change()).number, 4, "numbers are not reused");
  t.end();
});

t.test("a write interrupted by a crash leaves the previous queue", (t) => {
  const on = open(t);
  on.open().enqueue(change());
  writeFileSync(`${on.file}.new`, readFileSync(on.file).subarray(0, 20));
  t.equal(on.open().changes.get().length, 1);
  t.strictSame(on.damaged, []);
  t.end();
});

t.test("a corrupt file is moved aside and reported, and the queue opens empty", (t) => {
  const on = open(t);
  on.open().enqueue(change());
  const bytes = readFileSync(on.file);
  for (const damage of [
    bytes.subarray(0, 30),
    Buffer.concat([bytes.subarray(0, -1), Buffer.from([(bytes.at(-1) ?? 0) ^ 1])]),
    Buffer.from("x"),
  ]) {
    writeFileSync(on.file, damage);
    t.strictSame(on.open().changes.get(), []);
    t.ok(readFileSync(`${on.file}.damaged`).equals(damage), "the corrupt file is preserved");
    t.notOk(existsSync(on.file));
  }
  t.equal(on.damaged.length, 3);
  t.end();
});

t.test("a failed write is fatal, and queues nothing", (t) => {
  const on = open(t);
  const directory = join(on.file, "..");
  const queue = on.open();
  rmSync(directory, { recursive: true });
  t.throws(() => queue.enqueue(change()), { code: "ENOENT" });
  t.equal(on.fatal.length, 1);
  t.strictSame(queue.changes.get(), []);
  mkdirSync(directory);
  t.end();
});

t.test("a full disk rejects a change, and the queue stays usable", (t) => {
  const on = open(t);
  const queue = on.open();
  const kept = queue.enqueue(change());
  // Each write to this device fails as on a full disk.
  const write = fs.writeFileSync;
  mock.method(fs, "writeFileSync", () => write("/dev/full", "x"), { times: 1 });
  syncBuiltinESMExports();
  const message = `No space left in ${dirname(on.file)} on this node. Free some space there.`;
  t.throws(() => queue.enqueue(change("web:2")), { code: "disk_full", message });
  syncBuiltinESMExports();
  t.strictSame(on.fatal, []);
  t.strictSame(queue.changes.get(), [kept]);
  t.strictSame(readdirSync(dirname(on.file)), ["intents"], "no temporary file remains");
  t.strictSame(on.open().changes.get(), [kept]);
  const next = queue.enqueue(change("web:3"));
  t.strictSame(on.open().changes.get(), [kept, next], "it works again once there is space");
  t.end();
});

t.test("the queue is limited in count and size", (t) => {
  const many = new ChangeQueue(emptyQueue, () => undefined);
  for (let n = 0; n < maxQueuedChanges; n += 1) many.enqueue(change(`web:${n}`));
  t.throws(() => many.enqueue(change()), {
    code: "queue_full",
    message: /100 changes are already queued/,
  });
  const large = new ChangeQueue(emptyQueue, () => undefined);
  const big = "x".repeat(900_000);
  for (let n = 0; n < 4; n += 1) large.enqueue(change(`${n}${big}`));
  t.throws(() => large.enqueue(change(big)), { code: "queue_full", message: /bytes/ });
  t.equal(large.changes.get().length, 4);
  t.end();
});

t.test("a change that is being committed cannot be cancelled", (t) => {
  const queue = new ChangeQueue(emptyQueue, () => undefined);
  const intent = queue.enqueue(change());
  const end = queue.begin(intent);
  t.throws(() => queue.cancel(intent.number), { code: "in_flight" });
  end();
  queue.cancel(intent.number);
  t.strictSame(queue.changes.get(), []);
  t.end();
});
