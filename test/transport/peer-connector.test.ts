import t, { type Test } from "tap";
import { type NodeId, nodeId, seededRandom, silentLogger } from "../../src/lib/index.ts";
import { PeerConnector } from "../../src/transport/io/peer-connector.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";

/** Production connectors, whose dials succeed at once if the target has started. */
class Mesh {
  readonly clock = new VirtualClock();
  readonly members: NodeId[] = [];
  readonly dials: { readonly from: NodeId; readonly to: NodeId }[] = [];
  readonly #running = new Map<NodeId, { connector: PeerConnector; links: Set<NodeId> }>();
  readonly #stop = new AbortController();
  readonly #random = seededRandom(1);

  constructor(t: Test, size: number) {
    t.teardown(() => this.#stop.abort());
    for (let count = 0; count < size; count += 1) this.admit();
  }

  admit(): NodeId {
    const node = nodeId(`n${this.members.length}`);
    this.members.push(node);
    for (const { connector } of this.#running.values()) connector.wake();
    return node;
  }

  start(self: NodeId, { canDial = true } = {}): PeerConnector {
    const links = new Set<NodeId>();
    let hasReplayedLog = false;
    const connector = new PeerConnector({
      others: () => this.members.filter((node) => node !== self),
      isConnected: (node) => links.has(node),
      dial: async (to) => {
        this.dials.push({ from: self, to });
        const target = await Promise.resolve(to).then((node) => this.#running.get(node));
        if (target === undefined || !canDial) throw new Error("The connection was refused.");
        links.add(to);
        target.links.add(self);
        target.connector.wake();
      },
      hasReplayedLog: () => hasReplayedLog,
      onReconcile: () => undefined,
      clock: this.clock,
      random: this.#random,
      logger: silentLogger,
      signal: this.#stop.signal,
    });
    hasReplayedLog = true;
    this.#running.set(self, { connector, links });
    return connector;
  }

  linksOf(node: NodeId): ReadonlySet<NodeId> {
    return this.#running.get(node)?.links ?? new Set();
  }

  disconnectAll(): void {
    for (const { connector, links } of this.#running.values()) {
      links.clear();
      connector.wake();
    }
  }
}

async function startMesh(t: Test, size: number): Promise<Mesh> {
  const mesh = new Mesh(t, size);
  for (const node of mesh.members) mesh.start(node);
  await mesh.clock.advance(30_000);
  mesh.dials.length = 0;
  return mesh;
}

for (const [size, expectedDials] of [
  [10, 10],
  [40, 8],
  [120, 8],
] as const) {
  t.test(
    `a node that joins ${size} others dials ${expectedDials}, and none dials it`,
    async (t) => {
      const mesh = await startMesh(t, size);
      const joiner = mesh.admit();
      await mesh.clock.advance(2_000);
      mesh.start(joiner);
      await mesh.clock.advance(30_000);
      t.equal(mesh.linksOf(joiner).size, expectedDials);
      t.equal(mesh.dials.length, expectedDials);
    },
  );
}

t.test("a new node that cannot reach the members is dialled within six seconds", async (t) => {
  const mesh = await startMesh(t, 3);
  const joiner = mesh.admit();
  mesh.start(joiner, { canDial: false });
  await mesh.clock.advance(6_000);
  t.equal(mesh.linksOf(joiner).size, 3);
});

t.test("an outbound-only node of a large cluster connects to all, also later ones", async (t) => {
  const mesh = await startMesh(t, 40);
  const node = mesh.admit();
  mesh.start(node).setOutboundOnly(true);
  await mesh.clock.advance(0);
  t.equal(mesh.linksOf(node).size, 40);
  const joiner = mesh.admit();
  mesh.start(joiner, { canDial: false });
  await mesh.clock.advance(6_000);
  t.ok(mesh.linksOf(node).has(joiner));
});

t.test("a stable connection that breaks is redialled at once", async (t) => {
  const mesh = await startMesh(t, 2);
  mesh.disconnectAll();
  await mesh.clock.advance(0);
  t.equal(mesh.linksOf(nodeId("n0")).size, 1);
});

t.test("a connection that keeps breaking is redialled with backoff", async (t) => {
  const mesh = await startMesh(t, 2);
  for (let elapsedMs = 0; elapsedMs < 60_000; elapsedMs += 100) {
    mesh.disconnectAll();
    await mesh.clock.advance(100);
  }
  t.ok(mesh.dials.length <= 30, `${mesh.dials.length} dials for 600 breaks`);
});

t.test("a node that reaches no member of a large cluster backs off", async (t) => {
  const mesh = new Mesh(t, 200);
  mesh.start(nodeId("n0"));
  await mesh.clock.advance(60_000);
  t.ok(mesh.dials.length <= 120, `${mesh.dials.length} dials in a minute`);
  for (const node of mesh.members.slice(1, 20)) mesh.start(node, { canDial: false });
  await mesh.clock.advance(120_000);
  t.not(mesh.linksOf(nodeId("n0")).size, 0, "it still finds the members that return");
});
