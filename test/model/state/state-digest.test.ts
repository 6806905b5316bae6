import t from "tap";
import { encodeCommand } from "../../../src/model/state/fsm/command-codec.ts";
import { DigestChain } from "../../../src/model/state/fsm/state-digest.ts";
import { ClusterStore, type Command } from "../../../src/model/state/index.ts";
import { clusterNode, serviceSpec, task } from "../../builders.ts";

const first: readonly Command[] = [
  { kind: "bootstrap", clusterId: "c1", node: clusterNode("n1") },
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
  for (const [i, bytes] of sizes.entries()) chain.recordEntry({ index: i + 1, bytes }, () => state);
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
  t.strictSame(chain.store(), { bytesSince: 0, stateBytes: 0, last: undefined });
  t.equal(chain.at(1), undefined);
});
