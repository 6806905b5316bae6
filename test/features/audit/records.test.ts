import t from "tap";
import { deriveAuditEvents, intersectRanges } from "../../../src/features/audit/index.ts";
import { formatEventObject, parseEvent } from "../../../src/features/events/index.ts";
import { nodeId } from "../../../src/lib/index.ts";
import {
  type AppliedEntry,
  ClusterStore,
  type Command,
  encodeCommand,
} from "../../../src/model/state/index.ts";
import { bootstrap, template } from "../../builders.ts";
import { put, web } from "../../model/state/states.ts";

const actor = { node: "n1", tokenId: "a1", tokenName: "ci", from: "192.0.2.7" };

/** Applies commands through a store, and returns their audit records. */
function recordsAfter(commands: readonly Command[], by: typeof actor | null = actor) {
  const store = new ClusterStore();
  const entries: AppliedEntry[] = [];
  const nothing = () => undefined;
  store.setObservers({
    applied: (entry) => entries.push(entry),
    restored: nothing,
    snapshotTaken: nothing,
  });
  for (const [at, command] of [bootstrap, ...commands].entries()) {
    store.apply({ index: at + 1, data: encodeCommand(command, 5, undefined, by ?? undefined) });
  }
  return entries.flatMap((entry) => deriveAuditEvents(entry, { timeMs: 5 }));
}

const nowMs = 5;

t.test("every accepted change is recorded with its diff, without secret values", async (t) => {
  const secret = { kind: "secret", name: "shop_key" } as const;
  const times = { createdAtMs: 0, expiresAtMs: 3_600_000 };
  const token = { id: "a2", role: "viewer", secretHash: "0".repeat(64), ...times } as const;
  const changed = {
    environment: { PLAIN: "a value" },
    command: ["a value"],
    capAdd: ["NET_ADMIN"],
  };
  const records = recordsAfter([
    put(),
    put({ template: template(changed) }),
    { kind: "scale_service", service: web, replicas: 1, nowMs },
    { kind: "scale_service", service: web, replicas: 9, nowMs, expected: { [web]: [1] } },
    { kind: "steer_service", service: web, action: "stop", nowMs },
    {
      kind: "put_value",
      value: secret,
      version: 1,
      body: { kind: "sealed", key: "k", box: "a value" },
      nowMs,
    },
    { kind: "set_quota", namespace: "shop", quota: { tasks: 4 } },
    { kind: "label_node", nodeId: nodeId("n1"), labels: { disk: "ssd" } },
    { kind: "put_token", token: { ...token, name: "ann", namespaces: ["shop"] } },
    { kind: "name_cluster", name: "prod" },
    { kind: "remove_services", services: [web] },
  ]);
  t.strictSame(
    records.map(
      ({ reason, object, details }) =>
        `${reason} ${formatEventObject(object)}: ${details?.join("; ")}`,
    ),
    [
      "up service/shop/web: new; image web:1; replicas 3",
      'up service/shop/web: cap add [] -> ["NET_ADMIN"]; environment PLAIN added; command added; revision 1 -> 2; privileged by `cap_add: NET_ADMIN`',
      "scale service/shop/web: replicas 3 -> 1",
      "stop service/shop/web: stopped added: true",
      "set secret/shop_key: version 1",
      "quota namespace/shop/shop: tasks (none) -> 4",
      "label node/n1: disk (none) -> ssd",
      "create token/a2: role viewer; name ann; namespaces shop; for 1h",
      "name cluster: name (none) -> prod",
      "rm service/shop/web: image web:1",
    ],
  );
  t.strictSame(records[0]?.asker, actor);
});

t.test("commands without an actor are not audited", async (t) => {
  t.strictSame(recordsAfter([put()], null), []);
});

t.test("a huge diff is truncated to a record that can be parsed", async (t) => {
  const names = Array.from({ length: 500 }, (_, at) => [`${"é😀".repeat(200)}${at}`, ""]);
  const [, record] = recordsAfter([
    put(),
    put({ template: template({ environment: Object.fromEntries(names) }) }),
  ]);
  t.equal(record?.details?.at(-1), "and 402 more");
  t.strictSame(parseEvent(JSON.parse(JSON.stringify(record))), record);
});

t.test("the ranges that a peer also lacks stay missing", async (t) => {
  const missing = [
    { from: 1, to: 10 },
    { from: 20, to: 30 },
  ];
  t.strictSame(intersectRanges(missing, []), []);
  t.strictSame(
    intersectRanges(missing, [
      { from: 10, to: 20 },
      { from: 31, to: 99 },
    ]),
    [
      { from: 10, to: 10 },
      { from: 20, to: 20 },
    ],
  );
});
