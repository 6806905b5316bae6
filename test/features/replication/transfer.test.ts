import { randomBytes } from "node:crypto";
import t, { type Test } from "tap";
import {
  createPeers,
  servePeers,
} from "../../../src/features/replication/io/peers/connect-peers.ts";
import {
  blockBytes,
  stallTimeoutMs,
  transferProtocol,
  windowBlocks,
} from "../../../src/features/replication/io/peers/protocol.ts";
import { type Abortable, type Clock, nodeId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { encodeMessage } from "../../../src/transport/rpc.ts";
import { openDuplex, serveDuplex } from "../../../src/transport/rpc-stream.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { hang, options } from "./replicator/cluster.ts";

const [primary, standby] = [nodeId("n1"), nodeId("n2")];
const request = {
  group: "g",
  epoch: 1,
  snapshot: { epoch: 1, sequence: 1, atMs: 0, uuid: "u", volumes: ["data"] },
};

type Bytes = AsyncIterable<Uint8Array>;

function connect(
  t: Test,
  receive: (bytes: Bytes, limit: Abortable) => Promise<unknown>,
  clock: Clock = systemClock,
) {
  const network = createMemoryNetwork();
  const serving = servePeers(
    { network: network.join(standby), clock },
    {
      prepare: async () => ({ uuids: [] }),
      transfer: async (_from, _request, bytes, limit) => void (await receive(bytes, limit)),
    },
  );
  t.teardown(() => serving[Symbol.asyncDispose]());
  const peers = createPeers({ network: network.join(primary), clock });
  return { network, send: (bytes: Bytes) => peers.transfer(standby, request, bytes, options) };
}

async function* zeros(blocks: number): Bytes {
  for (let block = 0; block < blocks; block += 1) yield new Uint8Array(blockBytes);
}

t.test(
  "a transfer continues after broken connections, and reads only a window ahead",
  async (t) => {
    const blocks = Array.from({ length: 60 }, () => Buffer.alloc(blockBytes, randomBytes(999)));
    const received: Uint8Array[] = [];
    let maxAhead = 0;
    const { network, send } = connect(t, async (bytes) => {
      for await (const chunk of bytes) {
        if (![5, 30].includes(received.push(chunk))) continue;
        network.cut(primary, standby);
        network.heal(primary, standby);
      }
    });
    async function* read() {
      for (const [index, block] of blocks.entries()) {
        maxAhead = Math.max(maxAhead, index - received.length);
        yield block;
      }
    }
    await send(read());
    t.ok(Buffer.concat(received).equals(Buffer.concat(blocks)));
    t.ok(maxAhead <= windowBlocks + 1);
  },
);

t.test("a standby's refusal reaches a sender that is still sending", async (t) => {
  const { send } = connect(t, () => Promise.reject(new Error("The pool is full.")));
  await t.rejects(send(zeros(Number.POSITIVE_INFINITY)), { message: "The pool is full." });
});

t.test(
  "a source that fails never ends the stream, and the next transfer replaces it",
  async (t) => {
    const results: unknown[] = [];
    const { send } = connect(t, (bytes) =>
      Array.fromAsync(bytes).then(
        ({ length }) => results.push(length),
        () => results.push("cancelled"),
      ),
    );
    async function* damaged() {
      yield* zeros(2 * windowBlocks);
      throw new Error("checksum error");
    }
    await t.rejects(send(damaged()), { message: "checksum error" });
    await send(zeros(3));
    t.same(results, ["cancelled", 3]);
  },
);

t.test("a transfer to a standby whose disk hangs ends after the stall timeout", async (t) => {
  const clock = new VirtualClock();
  const { send } = connect(t, (_bytes, limit) => hang(limit), clock);
  await Promise.all([
    t.rejects(send(zeros(1)), /no progress/),
    clock.advance(stallTimeoutMs + 5_000),
  ]);
});

t.test("a transfer that the standby closes without confirming it has failed", async (t) => {
  const network = createMemoryNetwork();
  const clock = systemClock;
  serveDuplex({ network: network.join(standby), clock }, transferProtocol, async (stream) => {
    await stream.close();
    await Array.fromAsync(stream.frames());
  });
  const peers = createPeers({ network: network.join(primary), clock });
  await t.rejects(peers.transfer(standby, request, zeros(1), options), {
    cause: { message: /ended the transfer/ },
  });
});

t.test("a transfer fails if the standby's disk does after the last block", async (t) => {
  const { send } = connect(t, async (bytes) => {
    await Array.fromAsync(bytes);
    throw new Error("sync failed");
  });
  await t.rejects(send(zeros(2)), { message: "sync failed" });
});

t.test("a standby stores no transfer that lacks its beginning", async (t) => {
  for (const isResumed of [true, false]) {
    let isStored = false;
    const { network } = connect(t, async (bytes) => {
      await Array.fromAsync(bytes);
      isStored = true;
    });
    const host = { network: network.join(nodeId("n3")), clock: systemClock };
    const stream = await openDuplex(host, transferProtocol, standby, options);
    const lastBlock = { index: isResumed ? 0 : 1, bytes: new Uint8Array() };
    for (const message of [{ id: "1", isResumed, request }, lastBlock])
      await stream.send(encodeMessage(message), options);
    await Promise.allSettled([Array.fromAsync(stream.frames())]);
    stream.abort(new Error("The test has ended."));
    t.notOk(isStored, isResumed ? "after a restart of the standby" : "after a lost block");
  }
});
