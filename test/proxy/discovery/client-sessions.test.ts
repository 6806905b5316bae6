import t from "tap";
import { hash32 } from "../../../src/lib/text-hash.ts";
import { ClientSessions } from "../../../src/proxy/discovery/index.ts";
import { SharedBuckets } from "../../../src/proxy/io/workers/shared-buckets.ts";

const client = "192.0.2.1";
const affinity = { service: "shop/svc:web", timeoutMs: 1_000 };
const yearMs = 365 * 86_400_000;

t.test("a client keeps its hash while it is active, and gets another after a pause", async (t) => {
  const sessions = new ClientSessions();
  const hashAt = (ms: number) => sessions.hash(client, affinity, yearMs + ms + 0.3);
  for (const ms of [0, 900, 1_800]) t.equal(hashAt(ms), hash32(client), "all nodes agree at first");
  const second = hashAt(2_900);
  t.not(second, hash32(client));
  t.equal(hashAt(3_800), second);
  t.not(hashAt(4_900), second);
});

t.test("without a timeout, the hash never changes", async (t) => {
  const sessions = new ClientSessions();
  for (const ms of [1, yearMs])
    t.equal(sessions.hash(client, { ...affinity, timeoutMs: undefined }, ms), hash32(client));
});

t.test("worker threads agree on a client's session", async (t) => {
  const buckets = new SharedBuckets();
  const one = new ClientSessions(() => buckets);
  const other = new ClientSessions(() => buckets);
  one.hash(client, affinity, 1);
  t.equal(one.hash(client, affinity, 5_000), other.hash(client, affinity, 5_001));
});
