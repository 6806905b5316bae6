// What one member of a store waits for, by the state of the others.

import t from "tap";
import type { TaskStatus } from "../../../src/model/state/index.ts";
import {
  findAwaitedMember,
  type MemberWait,
  observeMembers,
} from "../../../src/model/state/volumes/store-turns.ts";
import { Store, three } from "../../scheduler/fake-store.ts";

type Change = (store: Store) => void;

const reports =
  (name: string, status: Partial<TaskStatus>): Change =>
  (store) =>
    store.setStatus(store.taskOf(name).id, status);
const starts =
  (name: string, status: Partial<TaskStatus> = {}): Change =>
  (store) =>
    reports(name, { health: "starting", sinceMs: store.now, ...status })(store);
const breaks = (name: string) => starts(name, { health: "unhealthy" });
const nodeIs =
  (name: string, status: "suspect" | "failed"): Change =>
  (store) =>
    store.setMember(store.taskOf(name).nodeId, status);
const shutsDown =
  (name: string, phase: "moving" | "stopping", sinceMs = 0): Change =>
  (store) =>
    store.submit({ kind: "announce_shutdown", nodeId: store.taskOf(name).nodeId, phase, sinceMs });

const cases: readonly (readonly [string, MemberWait["reason"] | undefined, ...Change[]])[] = [
  ["the others have settled", undefined],
  ["another serves after earlier crashes", undefined, reports("db2", { restarts: 5 })],
  ["another starts", "awaiting_member", starts("db2")],
  ["another is on a silent node", "awaiting_member", nodeIs("db2", "suspect")],
  [
    "another reboots with its node",
    "awaiting_member",
    shutsDown("db2", "stopping"),
    nodeIs("db2", "failed"),
  ],
  ["another is about to move", "awaiting_member", shutsDown("db2", "moving")],
  ["another is unhealthy", "member_down", breaks("db2")],
  ["another is on a lost node", "member_down", nodeIs("db2", "failed")],
  ["the majority is down", undefined, breaks("db2"), breaks("db3")],
  ["the majority starts", undefined, starts("db2"), starts("db3")],
  ["it does not serve", undefined, breaks("db1"), starts("db2")],
  ["its node is lost", undefined, nodeIs("db1", "failed"), starts("db2")],
  ["its node stops its tasks", undefined, shutsDown("db1", "stopping"), starts("db2")],
  [
    "its node shuts down, and another is down",
    undefined,
    shutsDown("db1", "moving"),
    breaks("db2"),
  ],
];

for (const [condition, reason, ...changes] of cases) {
  t.test(`a member ${reason ? "keeps running" : "may stop"} if ${condition}`, async (t) => {
    const store = new Store();
    for (const change of changes) change(store);
    t.equal(findAwaitedMember(observeMembers(store), store.taskOf("db1"))?.reason, reason);
  });
}

t.test("another member's failed update does not prevent a stop for a backup", async (t) => {
  const store = new Store(three, {
    behaviourOf: (image) => (image === "db:2" ? "fails" : "serves"),
  });
  store.deploy({ image: "db:2" }, ["db2"]);
  store.run(30_000);
  t.equal(findAwaitedMember(observeMembers(store), store.taskOf("db1")), undefined);
});
