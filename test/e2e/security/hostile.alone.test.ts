import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { pack } from "msgpackr";
import t, { type Test } from "tap";
import { residentMib } from "../../../scripts/bench/processes.ts";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { NodeView } from "../../../src/api/contract/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { createLibp2pHost } from "../../../src/transport/io/libp2p-host.ts";
import { toMultiaddr } from "../../../src/transport/io/peer-address.ts";
import { createClusterCredentials } from "../../../src/transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../../../src/transport/io/pki/identity.ts";
import { sendUnaryRequest } from "../../../src/transport/io/unary-request.ts";
import { isLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

/** Sends malformed traffic from unauthenticated peers to the cluster port of real daemons. */

const floodConnections = isLong ? 12_000 : 3_000;
const concurrency = 1_500;
/** The memory growth allowed for each process under attack. */
const maxGrowthMb = 120;

const header = Buffer.from("\x13/multistream/1.0.0\n", "latin1");
const noise = Buffer.from("\x07/noise\n", "latin1");
const tlsHello = (length: number) => Buffer.from([0x16, 3, 1, length >> 8, length & 0xff, 1]);

/** Process ids whose command line names this directory: the daemon and its proxy. */
function findProcesses(directory: string): ReadonlyMap<string, number> {
  const found = new Map<string, number>();
  for (const entry of readdirSync("/proc")) {
    if (!/^\d+$/.test(entry)) continue;
    try {
      const argv = readFileSync(`/proc/${entry}/cmdline`, "utf8").split("\0");
      if (!argv.some((each) => each.includes(directory))) continue;
      const kind = argv.includes("proxy")
        ? "proxy"
        : argv.includes("daemon")
          ? "daemon"
          : undefined;
      if (kind !== undefined) found.set(kind, Number(entry));
    } catch {
      // The process has exited.
    }
  }
  return found;
}

/** Sends data and waits until either side closes the connection. Never rejects. */
function attack(
  address: string,
  send: (socket: Socket) => void,
  { atMostMs = 12_000, from = "127.0.0.66" } = {},
): Promise<"closed" | "open"> {
  const { promise, resolve } = Promise.withResolvers<"closed" | "open">();
  const socket = connect({ host: address, port: 7946, localAddress: from });
  const timer = setTimeout(() => {
    resolve("open");
    socket.destroy();
  }, atMostMs);
  socket.on("error", () => undefined);
  socket.on("connect", () => send(socket));
  socket.on("close", () => {
    clearTimeout(timer);
    resolve("closed");
  });
  socket.resume();
  return promise;
}

/** Writes one byte at a time until the connection closes. */
function drip(socket: Socket, bytes: Buffer): void {
  let at = 0;
  const timer = setInterval(() => {
    if (socket.destroyed || at >= bytes.length) clearInterval(timer);
    else socket.write(bytes.subarray(at, ++at));
  }, 250);
}

const frames: readonly (readonly [name: string, send: (socket: Socket) => void])[] = [
  ["nothing", () => undefined],
  ["random bytes", (socket) => socket.write(randomBytes(65_536))],
  ["an HTTP request", (socket) => socket.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n")],
  ["half an HTTP request", (socket) => socket.write("GET / HT")],
  ["a truncated TLS record", (socket) => socket.write(tlsHello(16_000))],
  [
    "TLS and then noise",
    (socket) => socket.write(Buffer.concat([tlsHello(512), randomBytes(9_000)])),
  ],
  ["a TLS record one byte at a time", (socket) => drip(socket, tlsHello(512))],
  ["multistream and silence", (socket) => socket.write(header)],
  ["multistream one byte at a time", (socket) => drip(socket, header)],
  [
    "multistream and random bytes",
    (socket) => socket.write(Buffer.concat([header, randomBytes(65_536)])),
  ],
  [
    "multistream and a length of 2^62",
    (socket) => socket.write(Buffer.concat([header, Buffer.alloc(8, 0xff), Buffer.from([0x3f])])),
  ],
  ["noise and silence", (socket) => socket.write(Buffer.concat([header, noise]))],
  [
    "noise and a megabyte of it",
    (socket) => socket.write(Buffer.concat([header, noise, randomBytes(1 << 20)])),
  ],
  [
    "noise with empty frames",
    (socket) => socket.write(Buffer.concat([header, noise, Buffer.alloc(65_536)])),
  ],
];

t.test("unauthenticated peers on the cluster port", { timeout: 400_000 }, async (t) => {
  const directory = shortDirectory(t);
  const [n1, n2] = [1, 2].map(
    (number) =>
      new DemoNode({
        ...{ name: `n${number}`, address: `127.0.94.${number}`, directory, runtime: "process" },
        flags: ["--timing=lan"],
      }),
  );
  if (n1 === undefined || n2 === undefined) throw new Error("expected two nodes");
  t.teardown(async () => {
    await Promise.all([n1.remove(), n2.remove()]);
  });
  const listNodes = async (on: DemoNode = n1) => (await on.get<NodeView[]>("/v1/nodes")) ?? [];
  await startCluster([n1, n2]);
  const pids = findProcesses(n1.dataDirectory);
  t.strictSame([...pids.keys()].sort(), ["daemon", "proxy"]);

  /** Checks that the members stay connected and their memory stays bounded while `work` runs. */
  const assertStableDuring = async (t: Test, work: () => Promise<void>): Promise<void> => {
    const before = new Map([...pids].map(([kind, pid]) => [kind, residentMib(pid)]));
    const peak = new Map(before);
    const states = new Set<string>();
    let isOver = false;
    const watching = (async () => {
      while (!isOver) {
        for (const [kind, pid] of pids)
          peak.set(kind, Math.max(peak.get(kind) ?? 0, residentMib(pid)));
        for (const { name, status } of await listNodes()) states.add(`${name} ${status}`);
        await sleep(200);
      }
    })();
    await work();
    isOver = true;
    await watching;
    t.strictSame([...states].sort(), ["n1 ready", "n2 ready"], "the members stay connected");
    for (const [kind] of pids) {
      const [from, to] = [before.get(kind) ?? 0, peak.get(kind) ?? 0];
      t.comment(`${kind}: ${from} MB before, ${to} MB at peak`);
      t.ok(to - from < maxGrowthMb, `the ${kind} grew by ${to - from} MB`);
    }
    t.strictSame(findProcesses(n1.dataDirectory), pids, "no process has exited");
  };

  await t.test("connections with an invalid protocol are closed in time", async (t) => {
    await assertStableDuring(t, async () => {
      const ends = await Promise.all(
        frames.map(async ([name, send]) => [name, await attack(n1.address, send)] as const),
      );
      for (const [name, end] of ends) t.equal(end, "closed", name);
    });
  });

  await t.test("an unauthenticated libp2p peer can use only the join protocol", async (t) => {
    const identity = await loadOrCreateIdentity(shortDirectory(t));
    const host = await createLibp2pHost({ identity, listen: undefined, isAdmitted: () => true });
    t.teardown(() => host.stop());
    const soon = () => AbortSignal.timeout(10_000);
    const dial = () => host.dial(toMultiaddr(`${n1.address}:7946`), { signal: soon() });
    const foreign = await createClusterCredentials({
      clusterId: "c1",
      self: identity.nodeId,
      nowMs: systemClock.now(),
    });
    await assertStableDuring(t, async () => {
      const connection = await dial();
      const refused: readonly (readonly [string, string, Uint8Array])[] = [
        [
          "a certificate by another key",
          "/skein/hello/1",
          pack({ membership: foreign.membership }),
        ],
        ["no certificate", "/skein/hello/1", pack({})],
        ["invalid msgpack", "/skein/hello/1", Uint8Array.of(0xc1)],
        ["a map of 2^32 entries", "/skein/join/2", Uint8Array.of(0xdf, 255, 255, 255, 255)],
        ["random bytes", "/skein/join/2", randomBytes(4_000)],
        ["20 KB", "/skein/join/2", randomBytes(20_000)],
        [
          "an admission that selects no root",
          "/skein/join/2",
          pack({ kind: "admit", sealed: randomBytes(300) }),
        ],
        ["a member's protocol", "/skein/sync/1", pack({ claims: [], digest: [], records: [] })],
        ["the cluster key", "/skein/cluster-key/1", pack({ kind: "get", generation: 0 })],
        ["the Raft protocol", "/skein/raft/1", new Uint8Array(10)],
      ];
      for (const [name, protocol, body] of refused) {
        const open = connection.status === "open" ? connection : await dial();
        await t.rejects(sendUnaryRequest(open, protocol, body, soon()), name);
      }
      const again = await dial();
      const isClosed = new Promise<boolean>((resolve) => {
        again.addEventListener("close", () => resolve(true));
      });
      const late = new AbortController();
      const isLate = sleep(15_000, false, { signal: late.signal }).catch(() => false);
      t.ok(await Promise.race([isClosed, isLate]), "its connection is closed");
      late.abort();
    });
    t.notOk((await listNodes()).some(({ id }) => id === identity.nodeId));
  });

  await t.test(`a flood of ${floodConnections} unauthenticated connections`, async (t) => {
    const kinds: readonly ((socket: Socket) => void)[] = [
      (socket) => socket.write(Buffer.concat([header, noise, randomBytes(4_096)])),
      (socket) => socket.write(Buffer.concat([header, randomBytes(4_096)])),
      (socket) => socket.write(Buffer.concat([tlsHello(512), randomBytes(4_096)])),
      (socket) => socket.write(randomBytes(4_096)),
      () => undefined,
      (socket) => socket.write(header),
    ];
    const startedAt = performance.now();
    await assertStableDuring(t, async () => {
      let next = 0;
      let stillOpen = 0;
      const one = async () => {
        while (next < floodConnections) {
          const send = kinds[next % kinds.length] ?? (() => undefined);
          // From one address, then from many.
          const from = next < floodConnections / 2 ? "127.0.0.66" : `127.0.67.${next % 200}`;
          next += 1;
          if ((await attack(n1.address, send, { from })) === "open") stillOpen += 1;
        }
      };
      await Promise.all(Array.from({ length: concurrency }, one));
      t.equal(stillOpen, 0, "all connections are closed");
    });
    t.comment(`${Math.round(performance.now() - startedAt)} ms`);
    const { status } = await n1.skein("token", "create");
    t.equal(status, 0, "the cluster still commits changes");
  });
});
