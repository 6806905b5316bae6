import t from "tap";
import { taskId } from "../../../src/lib/index.ts";
import { finishSteps } from "../../../src/lib/steps.ts";
import { encodeCommand } from "../../../src/model/state/fsm/command-codec.ts";
import { packChunks, packr } from "../../../src/model/state/fsm/pack-chunks.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { DigestChain } from "../../../src/model/state/fsm/state-digest.ts";
import { ClusterStore, type Command, emptyClusterState } from "../../../src/model/state/index.ts";
import { bootstrap, serviceSpec, task } from "../../builders.ts";

const first: readonly Command[] = [
  bootstrap,
  { kind: "put_services", specs: [serviceSpec()], nowMs: 5 },
  {
    kind: "update_tasks",
    basedOn: { "shop/web": 2 },
    create: [task()],
    stop: [],
    forget: [],
    rollouts: [],
  },
];

/** A command that grows the state. Its entry has about 150 bytes. */
function tokenCommand(number: number, secretHash = "x".repeat(64)): Command {
  const token = {
    id: `token${number}`,
    role: "node" as const,
    secretHash,
    expiresAtMs: 1_700_000_000_000 + number,
    // Absent in some, so that optional fields are digested either way.
    ...(number % 3 === 0 ? { usesLeft: number } : {}),
    createdAtMs: 1_600_000_000_000 + number,
  };
  return { kind: "put_token", token };
}

const log = [...first, ...Array.from({ length: 200 }, (_, number) => tokenCommand(number))].map(
  (command, position) => ({ index: position + 1, data: encodeCommand(command) }),
);

/** Applies entries and collects every digest taken. */
function collectDigests(store: ClusterStore, entries: typeof log) {
  const digests: ClusterStore["digest"][] = [];
  for (const entry of entries) {
    store.apply(entry);
    if (store.digest !== undefined && store.digest !== digests.at(-1)) digests.push(store.digest);
  }
  return digests;
}

t.test("the same log gives the same digests, even across a snapshot", async (t) => {
  const all = collectDigests(new ClusterStore(), log);
  t.ok(all.length >= 3, `${all.length} digests`);
  t.ok(all.length < 12, "and far fewer than entries");
  t.strictSame(collectDigests(new ClusterStore(), log), all);
  for (const cut of [10, 77, 130]) {
    const before = new ClusterStore();
    const early = collectDigests(before, log.slice(0, cut));
    const after = new ClusterStore();
    after.restore(before.snapshot(), cut);
    t.strictSame(after.digest, before.digest);
    const late = collectDigests(after, log.slice(cut)).filter((digest) => digest !== early.at(-1));
    const seen = [...early, ...late.filter((digest) => digest?.index !== early.at(-1)?.index)];
    t.strictSame(seen, all, `restored at ${cut}`);
  }
});

t.test("one different byte in one entry shows in every later digest", async (t) => {
  const all = collectDigests(new ClusterStore(), log);
  const changed = log.map((entry) =>
    entry.index === 40
      ? { ...entry, data: encodeCommand(tokenCommand(36, `${"x".repeat(63)}y`)) }
      : entry,
  );
  const other = collectDigests(new ClusterStore(), changed);
  t.equal(other.length > 0, true);
  for (const digest of all) {
    const same = other.find(
      (each) => each?.index === digest?.index && each?.value === digest?.value,
    );
    t.equal(same !== undefined, (digest?.index ?? 0) < 40, `at ${digest?.index}`);
  }
});

t.test("digestAt returns recent digests, and nothing for other indexes", async (t) => {
  const store = new ClusterStore();
  const digests = collectDigests(store, log);
  for (const digest of digests) t.equal(store.digestAt(digest?.index ?? 0), digest?.value);
  t.equal(store.digestAt(2), undefined);
});

/** A chain after entries of these sizes, starting at index 1, over a constant state. */
function chainAfter(sizes: readonly number[], state = Buffer.from("skein")): DigestChain {
  const chain = new DigestChain();
  for (const [i, bytes] of sizes.entries())
    chain.recordEntry({ index: i + 1, bytes }, () => [state]);
  return chain;
}

t.test(
  "a digest is due after 4 KiB of entries, or the state's size if that is larger",
  async (t) => {
    const chain = chainAfter([4_095, 1, 4_999, 1, 7], Buffer.alloc(5_000));
    t.strictSame(
      [1, 2, 3, 4, 5].filter((index) => chain.at(index) !== undefined),
      [2, 4],
    );
  },
);

t.test("digest values are stable, since other releases compare them", async (t) => {
  const chain = chainAfter([4_096, 4_096]);
  t.strictSame([chain.at(1), chain.at(2)], [2_339_059_537_017_239, 8_016_421_461_927_770]);
});

t.test("the last 64 digests are kept", async (t) => {
  const chain = chainAfter(Array.from({ length: 65 }, () => 4_096));
  t.equal(chain.at(1), undefined);
  t.type(chain.at(2), "number");
});

t.test("a snapshot without a digest starts a new chain", async (t) => {
  const chain = chainAfter([4_096, 7]);
  chain.restore(undefined);
  t.strictSame(finishSteps(chain.store()), { bytesSince: 0, stateBytes: 0, last: undefined });
  t.equal(chain.at(1), undefined);
});

t.test(
  "a large state is hashed over several entries, with the same indexes and values",
  async (t) => {
    const chunks = Array.from({ length: 1_000 }, (_, number) => Buffer.alloc(1_000, number));
    const entryBytes = 10_000;
    const whole = new DigestChain();
    const split = new DigestChain();
    let read = 0;
    function* readChunks() {
      for (const chunk of chunks) {
        read += 1;
        yield chunk;
      }
    }
    let mostRead = 0;
    for (let index = 1; index <= 250; index += 1) {
      read = 0;
      whole.recordEntry({ index, bytes: entryBytes }, () => [Buffer.concat(chunks)]);
      split.recordEntry({ index, bytes: entryBytes }, readChunks);
      mostRead = Math.max(mostRead, read);
      // A restart while the second digest is pending.
      if (index === 102) split.restore(finishSteps(split.store()));
    }
    t.ok(mostRead < 300, `one entry read ${mostRead} chunks`);
    t.equal(split.last?.index, 201);
    t.strictSame(finishSteps(split.store()), finishSteps(whole.store()));
  },
);

t.test("a snapshot in steps ignores the entries that are applied between them", async (t) => {
  const entries = Array.from({ length: 40 }, (_, number) => ({
    index: number + 2,
    data: encodeCommand(tokenCommand(number)),
  }));
  const tasks = Array.from({ length: 8_000 }, (_, number) => task({ id: taskId(`t${number}`) }));
  const state = { ...emptyClusterState, tasks: new Map(tasks.map((one) => [one.id, one])) };
  const [idle, busy] = [new ClusterStore(), new ClusterStore()] as const;
  for (const store of [idle, busy]) {
    store.restore(encodeState(state), 1);
    for (const entry of entries.slice(0, 35)) store.apply(entry);
  }
  t.equal(busy.digest, undefined, "the digest is pending");
  const steps = busy.snapshotInSteps();
  for (const entry of entries.slice(35)) {
    t.notOk(steps.next().done);
    busy.apply(entry);
  }
  const { digest } = decodeState(idle.snapshot());
  t.type(digest?.last?.value, "number");
  t.equal(
    Buffer.compare(Buffer.concat(finishSteps(steps)), encodeState(idle.state.get(), digest)),
    0,
  );
});

t.test("chunks add up to the bytes of one pack, for each form of list", async (t) => {
  for (const length of [0, 15, 16, 65_535, 65_536]) {
    const list = Array.from({ length }, (_, number) => number);
    const value = { nested: { list, absent: undefined, none: null }, key: Buffer.of(1), text: "é" };
    t.equal(Buffer.compare(Buffer.concat([...packChunks(value)]), packr.pack(value)), 0);
  }
});
