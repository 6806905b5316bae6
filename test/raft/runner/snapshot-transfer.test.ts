import t from "tap";
import { codeOf, messageOf } from "../../../src/lib/index.ts";
import type { SnapshotOffer } from "../../../src/raft/message.ts";
import {
  decodeLeaderRequest,
  encodeLeaderRpc,
  type LeaderResponse,
} from "../../../src/raft/proposal.ts";
import type { Snapshot } from "../../../src/raft/raft-log.ts";
import {
  SnapshotReceiver,
  type SnapshotReceiverOptions,
  SnapshotSource,
} from "../../../src/raft/runner/snapshot-transfer.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { a, b, makeConfiguration, recordingLogger } from "../builders.ts";

const chunkBytes = 512 * 1_024;
const refused = { kind: "refused" } as const;

function makeSnapshot(index: number, bytes = 10, term = 3): Snapshot {
  // A period of seven makes adjacent chunks differ.
  return {
    meta: { index, term, configuration: makeConfiguration("a") },
    data: Buffer.alloc(bytes, "abcdefg"),
  };
}

function makeOffer({ meta, data }: Snapshot): SnapshotOffer {
  return { kind: "snapshot_offer", term: 4, meta, bytes: data.byteLength };
}

function serve(snapshot: Snapshot | undefined) {
  const clock = new VirtualClock();
  const disk = { snapshot, loads: 0 };
  const load = async () => {
    disk.loads += 1;
    return disk.snapshot;
  };
  const source = new SnapshotSource({ clock, load });
  const offered = async (firstIndex: number) =>
    (await source.getOffer({ newest: disk.snapshot?.meta, firstIndex }))?.meta.index;
  return { clock, disk, source, offered };
}

/** Offers a snapshot to a new receiver. `override` may replace the response to the n-th request. */
function startFetch(
  snapshot: Snapshot,
  override: (count: number) => LeaderResponse | "lost" | false = () => false,
  options: Partial<SnapshotReceiverOptions> = {},
) {
  const { clock, source } = serve(snapshot);
  const stop = new AbortController();
  const { logger, logged } = recordingLogger();
  const [chunks, requestTimesMs]: [number[], number[]] = [[], []];
  const outcomes: string[] = [];
  const receiver = new SnapshotReceiver({
    clock,
    logger,
    signal: stop.signal,
    attemptMs: 1_000,
    request: async (_to, body) => {
      const request = decodeLeaderRequest(body);
      if (request.kind !== "snapshot_chunk") throw new Error(`unexpected ${request.kind}`);
      chunks.push(request.offset / chunkBytes);
      requestTimesMs.push(clock.monotonic());
      const response = override(chunks.length) || (await source.chunk(request, request.offset));
      if (response === "lost") throw new Error("lost");
      return encodeLeaderRpc(response);
    },
    onSnapshot: (from, term, { meta, data }) => {
      const isIntact = Buffer.compare(data, makeSnapshot(0, data.length).data) === 0;
      outcomes.push(isIntact ? `${meta.index}@${meta.term} from ${from} in ${term}` : "damaged");
    },
    onFailed: (error) => outcomes.push(codeOf(error) ?? messageOf(error)),
    ...options,
  });
  receiver.offer(a, makeOffer(snapshot));
  return { clock, receiver, stop, chunks, requestTimesMs, outcomes, logged };
}

t.test(
  "a snapshot arrives in chunks at 64 MiB/s, and only lost chunks are requested again",
  async (t) => {
    const snapshot = makeSnapshot(70, 3 * chunkBytes + 5);
    const { receiver, clock, chunks, requestTimesMs, outcomes, logged } = startFetch(
      snapshot,
      (count) => (count === 2 || count === 3) && "lost",
    );
    receiver.offer(a, makeOffer(snapshot));
    await clock.advance(1_000);
    t.strictSame(
      [chunks, requestTimesMs[1], outcomes],
      [[0, 1, 1, 1, 2, 3], 1_000 / 128, ["70@3 from a in 4"]],
    );
    t.strictSame(logged("fetching"), [{ from: a, index: 70, bytes: snapshot.data.length }]);
  },
);

t.test("a failed transfer resumes with the next offer", async (t) => {
  const snapshot = makeSnapshot(70, 3 * chunkBytes);
  const { receiver, clock, chunks, outcomes } = startFetch(
    snapshot,
    (count) => count === 2 && refused,
  );
  await clock.advance(1_000);
  receiver.offer(a, { ...makeOffer(snapshot), term: 5 });
  await clock.advance(1_000);
  t.strictSame(
    [chunks, outcomes],
    [
      [0, 1, 1, 2],
      ["not_leader", "70@3 from a in 5"],
    ],
  );
});

for (const [name, response, error] of [
  ["is lost", "lost", "lost"],
  ["is empty", { kind: "chunk", data: new Uint8Array() }, "malformed_message"],
  ["is too long", { kind: "chunk", data: new Uint8Array(11) }, "malformed_message"],
] as const) {
  t.test(`a chunk that ${name} is retried ten times with backoff`, async (t) => {
    const { clock, requestTimesMs, outcomes, logged } = startFetch(
      makeSnapshot(70),
      () => response,
    );
    await clock.advance(20_000);
    t.strictSame(requestTimesMs, [0, 50, 150, 350, 750, 1_550, 3_150, 5_150, 7_150, 9_150, 11_150]);
    t.strictSame([outcomes, logged("transfer failed").length], [[error], 1]);
  });
}

t.test("any different offer replaces the transfer in progress", async (t) => {
  for (const [from, other] of [
    [b, makeSnapshot(70)],
    [a, makeSnapshot(90)],
    [a, makeSnapshot(70, 9)],
    [a, makeSnapshot(70, 10, 4)],
  ] as const) {
    const { data, meta } = other;
    const { receiver, clock, outcomes } = startFetch(makeSnapshot(70), (count) =>
      count === 1 ? "lost" : { kind: "chunk", data },
    );
    receiver.offer(from, makeOffer(other));
    await clock.advance(20_000);
    t.strictSame(outcomes, [`${meta.index}@${meta.term} from ${from} in 4`]);
  }
});

t.test("a snapshot above 512 MiB is refused before anything is fetched", async (t) => {
  const { receiver, chunks, outcomes, logged, stop } = startFetch(makeSnapshot(70));
  for (const bytes of [2 ** 29, 2 ** 29 + 1])
    receiver.offer(a, { ...makeOffer(makeSnapshot(70)), bytes });
  t.strictSame([chunks, outcomes, logged("size limit").length], [[0, 0], ["too_large"], 1]);
  stop.abort();
});

t.test(
  "a snapshot that fails its check is discarded and fetched from the start next time",
  async (t) => {
    const check = () => {
      throw new Error("too new");
    };
    const { receiver, clock, chunks, outcomes, logged } = startFetch(makeSnapshot(70), undefined, {
      check,
    });
    await clock.advance(1);
    t.strictSame(
      [outcomes, logged("unreadable")],
      [["too new"], [{ from: a, index: 70, error: "too new" }]],
    );
    receiver.offer(a, makeOffer(makeSnapshot(70)));
    t.strictSame(chunks, [0, 0]);
  },
);

t.test("after a stop, neither a snapshot nor a failure is reported", async (t) => {
  const { receiver, stop, clock, outcomes } = startFetch(makeSnapshot(70));
  stop.abort();
  receiver.offer(a, makeOffer(makeSnapshot(80, 0)));
  await clock.advance(1_000);
  t.strictSame(outcomes, []);
});

t.test("a snapshot being fetched stays on offer while the log continues from it", async (t) => {
  const { source, disk, offered } = serve(makeSnapshot(70));
  t.equal(await offered(60), 70);
  disk.snapshot = makeSnapshot(90);
  t.strictSame(await source.chunk({ index: 90, term: 3 }, 0), refused);
  t.strictSame(await source.chunk({ index: 70, term: 2 }, 0), refused);
  t.strictSame([await offered(70), disk.loads], [70, 1]);
  t.strictSame([await Promise.all([offered(71), offered(91)]), disk.loads], [[90, 90], 2]);
});

t.test("a snapshot counts as fetched for ten seconds after its last chunk", async (t) => {
  const { source, disk, clock, offered } = serve(makeSnapshot(70));
  t.equal(source.fetchedIndex, undefined);
  await offered(60);
  await clock.advance(5_000);
  await source.chunk({ index: 70, term: 3 }, 0);
  disk.snapshot = makeSnapshot(90);
  await clock.advance(10_000);
  t.equal(await offered(60), 70);
  await clock.advance(1);
  t.equal(await offered(60), 90);
});

t.test("an unused snapshot is released after ten seconds", async (t) => {
  const { source, disk, clock, offered } = serve(makeSnapshot(70));
  for (const [pauseMs, loads] of [
    [5, 1],
    [10_000, 1],
    [10_001, 2],
  ] as const) {
    await clock.advance(pauseMs);
    source.tick();
    t.strictSame([await offered(60), disk.loads], [70, loads]);
  }
});

t.test("a node without a snapshot offers and serves none", async (t) => {
  const { source, offered } = serve(undefined);
  t.strictSame(
    [await offered(1), await source.chunk({ index: 1, term: 1 }, 0)],
    [undefined, refused],
  );
});
