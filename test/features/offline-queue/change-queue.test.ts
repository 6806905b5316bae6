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
import { openChangeQueue } from "../../../src/features/offline-queue/io/queue-file.ts";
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
  const fixture = open(t);
  const queue = fixture.open();
  const [first, second, third] = [1, 2, 3].map((n) => queue.enqueue(change(`web:${n}`)));
  if (first === undefined || second === undefined || third === undefined) throw new Error("taken");
  queue.markRefused(second, { code: "conflict", message: "changed" });
  queue.cancel(third.number);
  const again = fixture.open();
  t.strictSame(again.changes.get(), [
    first,
    { ...second, refusal: { code: "conflict", message: "changed" } },
  ]);
  again.cancel(1);
  again.cancel(2);
  t.equal(fixture.open().enqueue(change()).number, 4, "numbers are not reused");
  t.end();
});

t.test("a write interrupted by a crash leaves the previous queue", (t) => {
  const fixture = open(t);
  fixture.open().enqueue(change());
  writeFileSync(`${fixture.file}.new`, readFileSync(fixture.file).subarray(0, 20));
  t.equal(fixture.open().changes.get().length, 1);
  t.strictSame(fixture.damaged, []);
  t.end();
});

t.test("a corrupt file is moved aside and reported, and the queue opens empty", (t) => {
  const fixture = open(t);
  fixture.open().enqueue(change());
  const bytes = readFileSync(fixture.file);
  for (const damage of [
    bytes.subarray(0, 30),
    Buffer.concat([bytes.subarray(0, -1), Buffer.from([(bytes.at(-1) ?? 0) ^ 1])]),
    Buffer.from("x"),
  ]) {
    writeFileSync(fixture.file, damage);
    t.strictSame(fixture.open().changes.get(), []);
    t.ok(readFileSync(`${fixture.file}.damaged`).equals(damage), "the corrupt file is preserved");
    t.notOk(existsSync(fixture.file));
  }
  t.equal(fixture.damaged.length, 3);
  t.end();
});

t.test("a failed write is fatal, and queues nothing", (t) => {
  const fixture = open(t);
  const directory = join(fixture.file, "..");
  const queue = fixture.open();
  rmSync(directory, { recursive: true });
  t.throws(() => queue.enqueue(change()), { code: "ENOENT" });
  t.equal(fixture.fatal.length, 1);
  t.strictSame(queue.changes.get(), []);
  mkdirSync(directory);
  t.end();
});

t.test("a full disk rejects a change, and the queue stays usable", (t) => {
  const fixture = open(t);
  const queue = fixture.open();
  const kept = queue.enqueue(change());
  // Each write to this device fails as on a full disk.
  const write = fs.writeFileSync;
  mock.method(fs, "writeFileSync", () => write("/dev/full", "x"), { times: 1 });
  syncBuiltinESMExports();
  const message = `No space left in ${dirname(fixture.file)} on this node. Free some space there.`;
  t.throws(() => queue.enqueue(change("web:2")), { code: "disk_full", message });
  syncBuiltinESMExports();
  t.strictSame(fixture.fatal, []);
  t.strictSame(queue.changes.get(), [kept]);
  t.strictSame(readdirSync(dirname(fixture.file)), ["intents"], "no temporary file remains");
  t.strictSame(fixture.open().changes.get(), [kept]);
  const next = queue.enqueue(change("web:3"));
  t.strictSame(fixture.open().changes.get(), [kept, next], "it works again once there is space");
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
  const queued = queue.enqueue(change());
  const end = queue.begin(queued);
  t.throws(() => queue.cancel(queued.number), { code: "in_flight" });
  end();
  queue.cancel(queued.number);
  t.strictSame(queue.changes.get(), []);
  t.end();
});
