import { Packr } from "msgpackr";
import t from "tap";
import { decodeSync, encodeGossip } from "../../src/gossip/message.ts";
import { nodeId } from "../../src/lib/index.ts";
import { decodeFeed, encodeFeed, maxFeedFrameBytes } from "../../src/raft/followers/feed-codec.ts";
import type { Entry } from "../../src/raft/index.ts";
import {
  decodeRaftFrame,
  encodeRaftFrame,
  encodeRaftMessage,
  maxRaftFrameBytes,
} from "../../src/raft/message-codec.ts";
import { decodeLeaderRequest, encodeLeaderRpc, encodeProposal } from "../../src/raft/proposal.ts";

/**
 * A hostile frame must not cost the receiver much more than the largest valid frame, which the
 * sender could also send.
 */
const maxRatio = 3;
const runs = 4;
const mebibyte = 2 ** 20;
const packr = new Packr({ useRecords: false });

const lastEntry = { index: 7, term: 3 };
const small = encodeProposal({ id: "s", data: new Uint8Array() });
const entries = (count: number): readonly Entry[] =>
  Array.from({ length: count }, (_, order) => ({
    kind: "normal",
    index: 8 + order,
    term: 3,
    data: small,
  }));
const append = {
  kind: "append_request",
  term: 4,
  previous: lastEntry,
  entries: entries(30_000),
  commitIndex: 9,
} as const;

const decoders: readonly {
  readonly name: string;
  readonly maxBytes: number;
  readonly decode: (bytes: Uint8Array) => unknown;
  readonly good: Uint8Array;
}[] = [
  {
    name: "a Raft frame",
    maxBytes: maxRaftFrameBytes,
    decode: decodeRaftFrame,
    good: encodeRaftFrame(Array.from({ length: 6 }, () => encodeRaftMessage(append))),
  },
  {
    name: "a log feed frame",
    maxBytes: maxFeedFrameBytes,
    decode: decodeFeed,
    good: encodeFeed({
      kind: "entries",
      term: 4,
      leader: undefined,
      heartbeatMs: 100,
      previous: lastEntry,
      entries: entries(65_000),
      commitIndex: 100_000,
    }),
  },
  {
    name: "a request to the leader",
    maxBytes: mebibyte,
    decode: decodeLeaderRequest,
    good: encodeLeaderRpc({
      kind: "propose",
      proposals: Array.from({ length: 4_000 }, () =>
        encodeProposal({ id: "s", data: new Uint8Array(240) }),
      ),
    }),
  },
  {
    name: "a gossip sync",
    maxBytes: mebibyte,
    decode: decodeSync,
    good: encodeGossip({
      claims: Array.from({ length: 9_000 }, (_, order) => ({
        nodeId: nodeId(`node ${order}`),
        status: "alive",
        incarnation: order,
      })),
      digest: [],
      records: [],
    }),
  },
];

/** Builds frames of `bytes` that contain or announce very many values. */
function hostileFrames(bytes: number): readonly (readonly [string, Uint8Array])[] {
  const filled = (byte: number, start: readonly number[]) => {
    const frame = new Uint8Array(bytes).fill(byte);
    frame.set(start);
    return frame;
  };
  const count = bytes - 5;
  const list = [0xdd, count >>> 24, (count >> 16) & 0xff, (count >> 8) & 0xff, count & 0xff];
  const wrongEntries = packr.pack(
    Array.from({ length: 15 }, () => ({
      ...append,
      entries: Array.from({ length: 65_000 }, () => 0),
    })),
  );
  return [
    ["zeros", filled(0, [])],
    ["a list of zeros", filled(0, list)],
    ["a list of empty maps", filled(0x80, list)],
    ["a list of empty lists", filled(0x90, list)],
    ["nested lists", filled(0x91, [])],
    ["nested maps", filled(0x81, [])],
    ["a list of four billion", filled(0xc0, [0xdd, 0xff, 0xff, 0xff, 0xff])],
    ["many invalid entries", wrongEntries.subarray(0, bytes)],
    ["many unknown keys", packr.pack([{ kind: "timeout_now", ...unknownKeys(50_000) }])],
    // Just below the value count limits.
    ["a million empty maps", packr.pack(Array.from({ length: 1_000_000 }, () => ({})))],
    ["250,000 empty maps", packr.pack(Array.from({ length: 250_000 }, () => ({})))],
  ];
}

function unknownKeys(count: number): Readonly<Record<string, number>> {
  return Object.fromEntries(Array.from({ length: count }, (_, order) => [`name ${order}`, 0]));
}

function shortestMs(run: () => unknown): number {
  const times = Array.from({ length: runs }, () => {
    const start = performance.now();
    try {
      run();
    } catch {
      // Rejection is expected.
    }
    return performance.now() - start;
  });
  return Math.min(...times);
}

for (const { name, maxBytes, decode, good } of decoders) {
  t.test(
    `${name}: rejecting hostile input costs about as much as decoding valid input`,
    async (t) => {
      t.ok(decode(good));
      // Scale to a valid frame of the maximum size.
      const goodMs = (shortestMs(() => decode(good)) * maxBytes) / good.byteLength;
      for (const [what, frame] of hostileFrames(maxBytes)) {
        t.throws(() => decode(frame), what);
        const ratio = shortestMs(() => decode(frame)) / goodMs;
        t.ok(ratio < maxRatio, `${what}: ${ratio.toFixed(2)}`);
      }
    },
  );
}

t.test("the error for an invalid frame is short", async (t) => {
  const frame = packr.pack([{ kind: "timeout_now", term: 1, ...unknownKeys(10_000) }]);
  t.throws(() => decodeRaftFrame(frame), { code: "malformed_message", message: /^.{1,250}$/s });
});
