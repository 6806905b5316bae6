import t from "tap";
import type { QueueableCommand } from "../../../src/features/offline-queue/index.ts";
import { serviceKey } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { formatAuthor } from "../../../src/model/state/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { soon } from "../../raft/runners.ts";
import {
  RaftCluster,
  type RaftClusterNode,
  settled,
  startSubmitter,
  submit,
} from "./raft-cluster.ts";

const web = serviceKey("shop", "web");

function up(
  image: string,
  overrides: { readonly name?: string; readonly namespace?: string } = {},
) {
  const specs = [serviceSpec({ ...overrides, template: template({ image }) })];
  return { kind: "put_services", specs, nowMs: 1_000 } as const;
}

function scale(replicas: number): QueueableCommand {
  return { kind: "scale_service", service: web, replicas, nowMs: 1_000 };
}

async function request(
  { changeSubmitter }: RaftClusterNode,
  command: QueueableCommand,
  mayQueue = true,
  author = formatAuthor(undefined),
) {
  return await changeSubmitter.submit(command, { author, mayQueue, ...soon() });
}

function images({ store }: RaftClusterNode): Record<string, string> {
  const { services } = store.state.get();
  return Object.fromEntries([...services].map(([key, { spec }]) => [key, spec.template.image]));
}

t.test("with a quorum, a change is committed at once and nothing is queued", async (t) => {
  await using cluster = await RaftCluster.start();
  const node = cluster.follower();
  t.match(await request(node, up("web:1")), { kind: "accepted" });
  t.strictSame(images(node), { "shop/web": "web:1" });
  t.strictSame(node.disk, []);
});

t.test(
  "without a quorum, changes are queued in order and committed once when it returns",
  async (t) => {
    await using cluster = await RaftCluster.start();
    const node = cluster.follower();
    await request(node, up("web:1"));
    const { index } = node.store.state.get();
    await cluster.isolate(node);
    t.match(await request(node, up("web:2")), { kind: "queued", change: { number: 1 } });
    t.match(await request(node, scale(7)), { kind: "queued", change: { number: 2 } });
    t.match(await request(node, up("db:1", { name: "db" })), {
      kind: "queued",
      change: { number: 3 },
    });
    t.equal(node.store.state.get().index, index, "nothing is committed yet");
    await cluster.heal(node);
    await settled(node);
    t.strictSame(node.queue.changes.get(), []);
    t.strictSame(images(node), { "shop/db": "db:1", "shop/web": "web:2" });
    const service = node.store.state.get().services.get(web);
    t.match(service?.spec.mode, { replicas: 7 });
    t.equal(service?.revision, 2, "one revision for the one change of the image");
  },
);

t.test(
  "without a quorum, a change that is invalid or may not be queued fails at once",
  async (t) => {
    await using cluster = await RaftCluster.start();
    const node = cluster.follower();
    await request(node, up("web:1"));
    await cluster.isolate(node);
    await t.rejects(request(node, scale(2), false), { code: "no_quorum" });
    const scaleWeb: QueueableCommand = {
      kind: "scale_service",
      service: web,
      replicas: 2,
      nowMs: 0,
    };
    const other = { ...scaleWeb, service: serviceKey("shop", "unknown") };
    t.match(await request(node, other), { kind: "rejected", code: "not_found" });
    t.strictSame(node.queue.changes.get(), []);
  },
);

t.test("a rejection that is caused by a queued change says so", async (t) => {
  await using cluster = await RaftCluster.start();
  const node = cluster.follower();
  await request(node, up("web:1"));
  await cluster.isolate(node);
  const steer = { kind: "steer_service", service: web, nowMs: 0 } as const;
  await request(node, { ...steer, action: "stop" });
  t.match(await request(node, { ...steer, action: "restart" }), {
    kind: "rejected",
    message:
      /rejected after those already queued on this node \("shop\/web is stopped"\)\. See: skein queue ls$/,
  });
});

t.test(
  "a queued change is refused if its service has changed, until the user retries it",
  async (t) => {
    await using cluster = await RaftCluster.start();
    const node = cluster.follower();
    await request(node, up("web:1"));
    await cluster.isolate(node);
    await request(node, up("web:mine"));
    await request(node, up("db:mine", { name: "db" }));
    await request(node, up("etl:mine", { name: "etl", namespace: "night" }));
    t.match(await submit(cluster.other(node), up("web:theirs")), { kind: "accepted" });
    await cluster.heal(node);
    await settled(node);
    t.strictSame(images(node), { "shop/web": "web:theirs", "night/etl": "etl:mine" });
    const [first, second] = node.queue.changes.get();
    t.match(first?.refusal, {
      code: "conflict",
      message: /shop\/web was changed in the meantime.*revision 2/,
    });
    t.equal(second?.refusal, undefined, "later changes to its namespace wait behind it");

    t.equal(
      await node.changeSubmitter.retry(1, { author: "local" }),
      undefined,
      "a retry applies it despite the conflict",
    );
    await settled(node);
    t.strictSame(images(node), {
      "shop/web": "web:mine",
      "night/etl": "etl:mine",
      "shop/db": "db:mine",
    });
  },
);

t.test("a queued change is applied only while its author's token is valid", async (t) => {
  await using cluster = await RaftCluster.start();
  const node = cluster.follower();
  const put = async (id: string, ttlMs: number) => {
    const times = { createdAtMs: Date.now(), expiresAtMs: Date.now() + ttlMs };
    const token = { id, role: "admin", secretHash: "0".repeat(64), ...times } as const;
    await submit(node, { kind: "put_token", token });
  };
  for (const id of ["kept", "revoked"]) await put(id, 3_600_000);
  await put("short", 3_000);
  const by = (id: string) =>
    request(node, up(`by:${id}`, { name: id, namespace: id }), true, formatAuthor(id));
  t.match(await by("short"), { kind: "accepted" });
  await cluster.isolate(node);
  for (const id of ["kept", "revoked", "short"]) t.match(await by(id), { kind: "queued" });
  await submit(cluster.other(node), { kind: "revoke_token", tokenId: "revoked" });
  await systemClock.sleep(3_000, soon()); // Lets the short token expire.
  await cluster.heal(node);
  await settled(node);
  t.strictSame(images(node), { "short/short": "by:short", "kept/kept": "by:kept" });
  const refusals = node.queue.changes.get().map(({ refusal }) => refusal?.message.slice(0, 22));
  t.strictSame(refusals, ["The token was revoked.", "The token has expired."]);
  t.match(
    await by("revoked"),
    { kind: "rejected", code: "token_invalid" },
    "a new change is rejected too",
  );

  t.equal(await node.changeSubmitter.retry(2, { author: formatAuthor("kept") }), undefined);
  t.equal(images(node)["revoked/revoked"], "by:revoked", "an authorized user can retry it");
});

t.test("cancelling a refused change unblocks those behind it", async (t) => {
  await using cluster = await RaftCluster.start();
  const node = cluster.follower();
  await request(node, up("web:1"));
  await cluster.isolate(node);
  await request(node, { kind: "remove_services", services: [web] });
  await request(node, up("db:mine", { name: "db" }));
  await submit(cluster.other(node), scale(5));
  await cluster.heal(node);
  await settled(node);
  t.strictSame(images(node), { "shop/web": "web:1" });
  await node.changeSubmitter.cancel(1);
  await settled(node);
  t.strictSame(images(node), { "shop/db": "db:mine", "shop/web": "web:1" });
  await t.rejects(node.changeSubmitter.cancel(1), { code: "not_found" });
});

t.test(
  "a crash between the commit and the queue's write does not apply a change twice",
  async (t) => {
    await using cluster = await RaftCluster.start();
    const node = cluster.follower();
    await cluster.isolate(node);
    await request(node, up("web:1"));
    const before = node.disk.at(-1);
    await cluster.heal(node);
    await settled(node);
    t.strictSame(images(node), { "shop/web": "web:1" });
    await submit(node, { kind: "remove_services", services: [web] });
    await node.changeSubmitter[Symbol.asyncDispose]();
    // The process died before its last write: the change is still on its disk.
    const again = startSubmitter(node, before);
    await settled(again);
    t.strictSame(again.queue.changes.get(), [], "it is recognized as committed");
    t.strictSame(images(node), {}, "it is not applied again");
    await again.changeSubmitter[Symbol.asyncDispose]();
  },
);

t.test("an attempt that reached only an isolated leader's log is not applied twice", async (t) => {
  await using cluster = await RaftCluster.start();
  const leader = cluster.leader();
  await request(leader, up("web:1"));
  await request(leader, up("web:2"));
  // It still considers itself the leader, so a proposal is appended to its log but not replicated.
  cluster.cutOthers(leader);
  const back: QueueableCommand = { kind: "roll_back_service", service: web, nowMs: 1_000 };
  t.match(await request(leader, back), { kind: "queued" });
  // With one other node, whose log is shorter, only the old leader can be elected.
  cluster.network.down.delete(cluster.other(leader).id);
  await settled(leader);
  t.strictSame(leader.queue.changes.get(), []);
  t.strictSame(images(leader), { "shop/web": "web:1" }, "it is rolled back exactly once");
  t.equal(leader.store.state.get().services.get(web)?.revision, 3);
});

t.test("a new change does not overtake queued ones", async (t) => {
  await using cluster = await RaftCluster.start();
  const node = cluster.follower();
  await cluster.isolate(node);
  for (const image of ["web:1", "web:2", "web:3"]) await request(node, up(image));
  await cluster.heal(node);
  t.match(await request(node, up("web:4")), { kind: "accepted" });
  await settled(node);
  t.strictSame(node.queue.changes.get(), []);
  t.strictSame(images(node), { "shop/web": "web:4" });
});

t.test(
  "a queued namespace removal covers earlier queued services, but conflicts with newer ones",
  async (t) => {
    await using cluster = await RaftCluster.start();
    const node = cluster.follower();
    await request(node, up("web:1"));
    await cluster.isolate(node);
    await request(node, up("db:1", { name: "db" }));
    await request(node, { kind: "remove_namespace", namespace: "shop" });
    await request(node, up("web:2"));
    await cluster.heal(node);
    await settled(node);
    t.strictSame(node.queue.changes.get(), []);
    t.strictSame(images(node), { "shop/web": "web:2" });

    await cluster.isolate(node);
    await request(node, { kind: "remove_namespace", namespace: "shop" });
    await submit(cluster.other(node), up("api:theirs", { name: "api" }));
    await cluster.heal(node);
    await settled(node);
    matchWhole(t, node.queue.changes.get(), [
      { refusal: { code: "conflict", message: /shop\/api/ } },
    ]);
  },
);
