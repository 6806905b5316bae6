import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import {
  type ClusterState,
  type Command,
  ipv4ToNumber,
  isInRange,
  parseCidr,
  serviceAddress,
  taskAddress,
  validateAddressRange,
} from "../../../src/model/state/index.ts";
import {
  applyAll,
  bootstrap,
  clusterAtVersion,
  task,
  updateTasks,
  upgrade,
} from "../../builders.ts";
import { describeOutcome, put, putImage, stateAfter, web } from "./states.ts";

const small: Command = { ...bootstrap, addressRange: "10.9.0.0/22" };
const db = serviceKey("shop", "db");
const replicas = (count: number, name = "web") =>
  put({ name, mode: { kind: "replicated", replicas: count } });
const scale = (count: number): Command => ({
  kind: "scale_service",
  service: web,
  replicas: count,
  nowMs: 9,
});
const remove: Command = { kind: "remove_services", services: [web] };
const slotAddress = (state: ClusterState, slot: number) => taskAddress(state, task({ slot }));
const all = (state: ClusterState) => [
  serviceAddress(state, web),
  ...[1, 2, 3].map((slot) => slotAddress(state, slot)),
];
const first = ["198.18.1.0", "198.18.1.1", "198.18.1.2", "198.18.1.3"];

t.test(
  "a service and its slots keep their addresses through updates and a scale to zero",
  async (t) => {
    const state = stateAfter(put());
    t.strictSame(all(state), first);
    const later = applyAll([putImage("web:2"), scale(0), replicas(1, "db"), scale(4)], state);
    t.strictSame(all(later), first);
    t.equal(serviceAddress(later, db), "198.18.1.4");
    t.equal(slotAddress(later, 4), "198.18.1.6");
    t.strictSame(decodeState(encodeState(later)).state, later);
  },
);

t.test("a new cluster uses the address range of its bootstrap", async (t) => {
  t.equal(serviceAddress(applyAll([small, put()]), web), "10.9.1.0");
});

t.test(
  "a removed service keeps its addresses and networks until its last task is deleted",
  async (t) => {
    const network = { attachments: [{ key: "back" }] };
    const state = stateAfter(
      put({ network }),
      updateTasks({ create: [task()] }),
      remove,
      replicas(0, "db"),
    );
    t.strictSame(all(state), first);
    t.strictSame(state.addresses?.services.get(web)?.left, network);
    const back = applyAll([put()], state);
    t.strictSame([all(back), back.addresses?.services.get(web)?.left], [first, undefined]);
    const gone = applyAll([updateTasks({ forget: [taskId("t1")] })], state);
    t.equal(serviceAddress(gone, web), undefined);
    t.equal(
      serviceAddress(applyAll([put()], gone), web),
      "198.18.1.5",
      "released addresses are reused last",
    );
  },
);

t.test("a global service has an address for each member node", async (t) => {
  const tasks = [task(), task({ id: taskId("t2"), nodeId: nodeId("n2") })];
  const addresses = (state: ClusterState) => tasks.map((each) => taskAddress(state, each));
  const state = stateAfter(
    put({ mode: { kind: "global" } }),
    updateTasks({ create: tasks }),
    updateTasks({ forget: tasks.map(({ id }) => id) }),
  );
  t.strictSame(addresses(state), first.slice(1, 3));
  const removal = { kind: "remove_node", nodeId: nodeId("n2") } as Command;
  t.strictSame(addresses(applyAll([removal], state)), [first[1], undefined]);
});

t.test("only the active slots of a job have an address", async (t) => {
  const mode = { kind: "replicated-job", completions: 5_000, parallelism: 1, retries: 0 } as const;
  const state = applyAll([
    small,
    put({ mode }),
    updateTasks({ create: [task({ run: 1 })] }),
    replicas(0, "db"),
  ]);
  t.strictSame(all(state), ["10.9.1.0", "10.9.1.1", undefined, undefined]);
  const result = { outcome: "succeeded", message: "", atMs: 1 } as const;
  t.equal(
    slotAddress(applyAll([updateTasks({ results: [{ id: taskId("t1"), result }] })], state), 1),
    undefined,
  );
});

t.test("an exhausted range rejects requests, and wraps once addresses are free", async (t) => {
  const full = applyAll([small, replicas(0, "db"), replicas(766)]);
  t.equal(slotAddress(full, 766), "10.9.3.255");
  t.match(
    describeOutcome(full, scale(767)),
    /^quota_exceeded: Address range 10.9.0.0\/22 has too few free addresses for shop\/web/,
  );
  t.match(describeOutcome(full, replicas(0, "more")), /addresses for shop\/more/);
  t.strictSame(apply(full, 99, scale(767)).state, { ...full, index: 99 });
  t.equal(
    serviceAddress(applyAll([remove, put()], full), web),
    "10.9.1.1",
    "skips the address in use",
  );
});

t.test("an upgrade that exhausts the range succeeds and blocks no other service", async (t) => {
  const raise: Command = { kind: "raise_rules", rules: 3, addressRange: "10.9.0.0/22" };
  const state = applyAll(
    [replicas(1, "db"), replicas(800), raise, ...upgrade],
    clusterAtVersion(1, "n1"),
  );
  t.strictSame([slotAddress(state, 765), slotAddress(state, 766)], ["10.9.3.255", undefined]);
  t.equal(describeOutcome(state, replicas(0, "db")), "accepted");
});

t.test("an invalid range is rejected with a correction", async (t) => {
  for (const good of ["198.18.0.0/15", "10.0.0.0/8", "223.0.4.0/22"])
    t.equal(validateAddressRange(good), undefined);
  for (const bad of [
    "",
    "10.0.0.0",
    "10.0.0.0/7",
    "10.0.0.0/23",
    "10.256.0.0/16",
    "010.0.0.0/16",
    "fd00::/16",
  ]) {
    t.match(validateAddressRange(bad), /is not a valid address range.*from \/8 to \/22/, bad);
  }
  for (const bad of ["0.1.0.0/16", "127.1.0.0/16", "224.0.0.0/16"])
    t.match(validateAddressRange(bad), /cannot connect to/);
  t.match(validateAddressRange("198.19.3.0/15"), /Use 198.18.0.0\/15$/);
  t.equal(ipv4ToNumber("255.0.1.2"), 0xff_00_01_02);
  const edges = ["10.8.255.255", "10.9.0.0", "10.9.3.255", "10.9.4.0", "db"];
  t.strictSame(
    edges.map((each) => isInRange(parseCidr("10.9.0.0/22"), each)),
    [false, true, true, false, false],
  );
});
