import t from "tap";
import { type NodeId, nodeId, serviceKey } from "../../../src/lib/index.ts";
import { formatBytes } from "../../../src/lib/units.ts";
import { parseLegacyPending } from "../../../src/model/reasons/legacy/pending.ts";
import type { Member } from "../../../src/model/state/index.ts";
import {
  explainAwaitedImage,
  explainBackoff,
  explainDependency,
  explainMissingImage,
  explainPreempting,
  explainUnplaceable,
  explainWaitingForStop,
  type PlacementRefusal,
  type RefusalCode,
  suggestPlacementRemedy,
} from "../../../src/scheduler/explain/pending.ts";
import { explainService } from "../../../src/scheduler/explain/why.ts";
import { withVolumeData } from "../../builders.ts";
import { web } from "../fake-cluster.ts";
import {
  draining,
  GiB,
  globalMode,
  hostPort,
  lost,
  type Nodes,
  now,
  PlanFixture,
  planOnce,
  planSteps,
  type ServiceSketch,
  sized,
  suspect,
} from "../plan-fixture.ts";

const replica = { service: web, slot: 2 };
const needing = (cpuMillis: number, memoryBytes: number): ServiceSketch => ({
  template: { reservations: { cpuMillis, memoryBytes } },
});
const refusalsOf = (fixture: PlanFixture) => explainService(fixture, web)?.pending[0]?.nodes ?? [];
const verdictsOf = (fixture: PlanFixture) =>
  explainService(fixture, web)?.nodes.map(
    ({ fits, message }) => `${fits ? "yes" : "no"}: ${message}`,
  );

function refusal(
  nodeName: string,
  code: RefusalCode,
  more: Partial<PlacementRefusal> = {},
): PlacementRefusal {
  return { nodeId: nodeId(nodeName), nodeName, code, message: "", ...more };
}

t.test("sizes are formatted in the largest unit that fits", async (t) => {
  t.strictSame([1_023, 1_024, -1_536, 1.26 * GiB, 2 ** 50].map(formatBytes), [
    "1023 B",
    "1 KiB",
    "-1.5 KiB",
    "1.3 GiB",
    "1024 TiB",
  ]);
});

t.test("each pending reason matches what the legacy parser derives from its message", async (t) => {
  const image = { image: "web:2", nodeName: "n1", message: "denied" };
  for (const [found, cause, text] of [
    [
      explainUnplaceable(replica, []),
      "unplaceable",
      "is pending: the cluster has no eligible node.",
    ],
    [
      explainWaitingForStop(replica, "n1"),
      "waiting_for_stop",
      "waits until its predecessor on n1 has stopped.",
    ],
    [
      explainPreempting(replica, { nodeName: "n1", victims: [] }),
      "waiting_for_stop",
      "waits for room on n1: other tasks must stop first.",
    ],
    [
      explainAwaitedImage(replica, image),
      "waiting_for_stop",
      "is updated when n1 has fetched web:2.",
    ],
    [
      explainMissingImage(replica, image),
      "waiting_for_dependency",
      "is not updated: n1 cannot fetch web:2: denied",
    ],
    [
      explainDependency(replica, {
        text: "db to run",
        details: { dependency: "db", condition: "started" },
      }),
      "waiting_for_dependency",
      "waits for db to run.",
    ],
  ] as const) {
    t.strictSame(found, {
      ...replica,
      cause,
      ...parseLegacyPending(`shop/web.2 ${text}`),
      nodes: [],
    });
  }
  const onNode = { ...replica, nodeName: "n1" };
  t.strictSame(explainBackoff(onNode, { failures: 2, retryAtMs: now + 2_001, now }), {
    ...onNode,
    cause: "backing_off",
    reason: "backing_off",
    details: { task: "shop/web.n1" },
    message: "shop/web.n1 has failed with 2 tasks in a row; a new task is tried in 3 s.",
    nodes: [],
    retryAtMs: now + 2_001,
  });
});

t.test("nodes with the same refusal are grouped and sorted by name", async (t) => {
  const refusals = Object.entries({ n3: "full", n2: "away", n1: "full" }).map(
    ([nodeName, message]): PlacementRefusal => ({
      nodeId: nodeId(nodeName),
      nodeName,
      code: "constraint",
      message,
    }),
  );
  t.equal(
    explainUnplaceable(replica, refusals).message,
    "shop/web.2 is pending: n1, n3: full; n2: away.",
  );
});

t.test("the remedy names the smallest shortfall, counting a core as 4 GiB", async (t) => {
  const remedyFor = (gib: number) =>
    suggestPlacementRemedy([
      refusal("n0", "draining"),
      refusal("n1", "insufficient_cpu", { missing: { cpuMillis: 500 } }),
      refusal("n2", "insufficient_memory", { missing: { memoryBytes: gib * GiB } }),
    ]);
  t.equal(remedyFor(1.9), "freeing 1.9 GiB on n2, or adding a node that fits");
  t.equal(remedyFor(2.1), "freeing 0.5 CPUs on n1, or adding a node that fits");
  t.equal(suggestPlacementRemedy([refusal("n1", "draining")]), "adding a node that fits");
});

t.test("if all nodes are too small, the remedy gives the size needed", async (t) => {
  const remedyFor = (cpuMillis: number, gib: number, more: Nodes = {}) =>
    suggestPlacementRemedy(
      refusalsOf(
        new PlanFixture(
          needing(cpuMillis, gib * GiB),
          {},
          { n1: sized(2_000), n2: sized(4_000, GiB), ...more },
        ),
      ),
    );
  t.equal(remedyFor(4_000, 8), "a node with 4 CPUs and 8 GiB of memory; none has both");
  t.equal(
    remedyFor(5_000, 9),
    "a node with 5 CPUs and 9 GiB of memory; the largest has 4 and 8 GiB",
  );
  t.equal(
    remedyFor(1_000, 9, { n3: draining }),
    "a node with 9 GiB of memory; the largest eligible one has 8 GiB",
  );
});

t.test("for a task pinned by its data, the remedy is about that node only", async (t) => {
  const remedyFor = (...dataNode: PlacementRefusal[]) =>
    suggestPlacementRemedy([refusal("n1", "volume_elsewhere"), ...dataNode]);
  const capacity = { cpuMillis: 1_000, memoryBytes: GiB };
  t.strictSame([remedyFor(), remedyFor(refusal("n2", "constraint"))], ["", ""]);
  t.equal(remedyFor(refusal("n2", "not_alive")), "bringing back n2, which has the data");
  t.equal(remedyFor(refusal("n2", "draining")), "resuming n2, which has the data");
  t.equal(
    remedyFor(refusal("n2", "insufficient_cpu", { missing: { cpuMillis: 1_000 } })),
    "freeing 1 CPU on n2",
  );
  t.equal(
    remedyFor(refusal("n2", "insufficient_cpu", { tooSmall: { needs: capacity, capacity } })),
    "reserving no more than n2 has, where the data is: 1 CPU and 1 GiB",
  );
});

t.test("a task may reserve a whole node, and its shortfall is what others hold", async (t) => {
  const whole = needing(4_000, 8 * GiB);
  t.strictSame(planSteps(whole), ["start web.1 r1 on n1"]);
  const fixture = new PlanFixture(whole, {
    a: { of: "db", held: { cpuMillis: 500 } },
    b: { of: "db", on: "n2", held: { memoryBytes: GiB } },
  });
  t.strictSame(refusalsOf(fixture), [
    refusal("n1", "insufficient_cpu", {
      message: "4 CPUs needed, 3.5 of 4 free",
      missing: { cpuMillis: 500 },
    }),
    refusal("n2", "insufficient_memory", {
      message: "8 GiB of memory needed, 7 GiB of 8 GiB free",
      missing: { memoryBytes: GiB },
    }),
  ]);
});

t.test("explainService says for each node whether one more task fits", async (t) => {
  const nodes = {
    n2: { ...lost, sinceMs: now - 2_000 },
    n3: { ...lost, sinceMs: now - 5_000 },
    n4: { ...suspect, sinceMs: -Infinity },
    n5: { report: null },
    n6: {},
    n7: { status: "left", sinceMs: now - 20_000 },
    n8: { ...suspect, sinceMs: now - 1_000 },
  } as const;
  t.strictSame(verdictsOf(new PlanFixture(globalMode, { a: {}, b: { on: "n2" } }, nodes)), [
    "no: it already runs its one task",
    "no: the node failed 2 s ago, and its tasks will be replaced in 3 s",
    "no: the node failed 5 s ago",
    "no: the node is suspect",
    "no: the node has not reported its capacity yet",
    "yes: 0 of this service, 0 tasks in total, 4 CPUs and 8 GiB unreserved",
    "no: the node left 20 s ago",
    "no: the node has been suspect for 1 s",
  ]);
  t.strictSame(explainService(new PlanFixture(), web)?.pending, []);
  t.equal(explainService(new PlanFixture(), serviceKey("shop", "none")), undefined);
});

t.test("a node that is still joining is not reported as failed", async (t) => {
  const fixture = new PlanFixture(globalMode, { a: {} });
  (fixture.observations.members as Map<NodeId, Member>).delete(nodeId("n2"));
  t.equal(verdictsOf(fixture)?.[1], "no: the node has not been seen yet");
});

t.test("one more task would follow the volume of the next slot", async (t) => {
  for (const [dataNode, expected] of [
    ["n2", "n2"],
    ["n3", "n3 (failed)"],
    ["n9", "n9"],
  ] as const) {
    const fixture = new PlanFixture(
      { template: { mounts: [{ kind: "volume", source: "data", target: "/d", readOnly: false }] } },
      { a: {} },
      { n3: lost },
    );
    fixture.state = withVolumeData(fixture.state, "data", 2, dataNode);
    t.equal(verdictsOf(fixture)?.[0], `no: the data of volume data is on ${expected}`);
  }
});

t.test("a port published on every node cannot be a host port, at any priority", async (t) => {
  const fixture = new PlanFixture(
    { template: hostPort, placement: { constraints: [], priority: 1 } },
    {},
    { n2: draining },
  ).withService("db", {
    replicas: 0,
    ports: [{ target: 1, published: 8080, protocol: "tcp", mode: "ingress", appProtocol: "auto" }],
  });
  t.strictSame(fixture.plan().pending, [
    "shop/web.1 is pending: n1: port 8080/tcp is published on every node by shop/db; n2: the node is draining.",
  ]);
});

t.test("a new task records why its node was chosen, and the runner-up", async (t) => {
  const placementFor = (...sketches: Parameters<typeof planOnce>) =>
    planOnce(...sketches).command?.create[0]?.placement;
  const empty = (name: string, gib: number) =>
    `${name} had 0 of this service staying, 0 tasks in total, 4 CPUs and ${gib} GiB unreserved`;
  const nodesOf = (...gibs: number[]) =>
    Object.fromEntries(gibs.map((gib, i) => [`n${i + 1}`, sized(4_000, gib * GiB)]));
  t.equal(
    placementFor({}, {}, nodesOf(8, 2, 4, 4, 1)),
    `${empty("n1", 8)}; next best: ${empty("n3", 4)}. 5 of 5 nodes could take it.`,
  );
  t.equal(
    placementFor({}, {}, { ...nodesOf(2, 8), n3: draining }),
    `${empty("n2", 8)}; next best: ${empty("n1", 2)}. 2 of 3 nodes could take it.`,
  );
  t.equal(
    placementFor({ ...needing(500, GiB), replicas: 2 }, { a: {} }, { n2: draining }),
    "n1 had 1 of this service staying, 1 task in total, 3.5 CPUs and 7 GiB unreserved. No other node could take it.",
  );
  t.equal(placementFor(globalMode), "Every node that meets the constraints runs one task.");
});
