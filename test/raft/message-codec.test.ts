import { Packr } from "msgpackr";
import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import { encodeConfiguration, simpleConfiguration } from "../../src/raft/configuration.ts";
import { parseEntries } from "../../src/raft/entry-codec.ts";
import type { PeerMessage } from "../../src/raft/index.ts";
import {
  decodeRaftFrame,
  encodeRaftFrame,
  encodeRaftMessage,
  maxRaftFrameBytes,
} from "../../src/raft/message-codec.ts";
import {
  decodeLeaderRequest,
  decodeProposal,
  encodeLeaderRpc,
  encodeProposal,
} from "../../src/raft/proposal.ts";

const configuration = simpleConfiguration({ voters: [nodeId("a")], learners: [nodeId("b")] });
const lastEntry = { index: 7, term: 3 };
const messages: readonly PeerMessage[] = [
  { kind: "pre_vote_request", term: 4, lastEntry },
  { kind: "pre_vote_response", term: 4, isGranted: true },
  { kind: "vote_request", term: 4, lastEntry, isTransfer: false },
  { kind: "vote_response", term: 4, isGranted: false },
  {
    kind: "append_request",
    term: 4,
    previous: lastEntry,
    entries: [
      { index: 8, term: 3, kind: "normal", data: Uint8Array.of(1, 2, 3) },
      { index: 9, term: 4, kind: "configuration", data: encodeConfiguration(configuration) },
      { index: 10, term: 4, kind: "empty", data: new Uint8Array() },
    ],
    commitIndex: 2 ** 40,
  },
  { kind: "append_accepted", term: 4, matchIndex: 9 },
  { kind: "append_rejected", term: 4, rejectedIndex: 9, hint: lastEntry },
  { kind: "heartbeat", term: 4, commitIndex: 9, readContext: 1 },
  { kind: "heartbeat_response", term: 4, readContext: 1 },
  {
    kind: "snapshot_offer",
    term: 4,
    meta: { ...lastEntry, configuration },
    bytes: 9,
  },
  { kind: "timeout_now", term: 4 },
  { kind: "propose", proposals: [] },
  { kind: "read_request", round: "session:1" },
  { kind: "read_answer", round: "session:1", index: 9 },
  { kind: "read_answer", round: "session:2", index: null },
];

t.test("every message kind survives a round trip", async (t) => {
  const decoded = decodeRaftFrame(encodeRaftFrame(messages.map(encodeRaftMessage)));
  t.equal(decoded.length, messages.length);
  for (const [position, message] of messages.entries()) {
    t.same(decoded[position], message, message.kind);
  }
});

t.test("decodeRaftFrame rejects invalid frames", async (t) => {
  const packr = new Packr({ useRecords: false });
  const [, , , , append] = messages;
  if (append?.kind !== "append_request") throw new Error("the fifth message must be an append");
  const gap = { ...append, previous: { index: 5, term: 3 } };
  const broken = { index: 8, term: 3, kind: "configuration" as const, data: Uint8Array.of(1) };
  const cases: readonly (readonly [string, Uint8Array])[] = [
    ["invalid msgpack", Uint8Array.of(0xc1, 1, 2)],
    ["not a list", packr.pack({ kind: "timeout_now", term: 1 })],
    ["an unknown kind", packr.pack([{ kind: "please_lead", term: 1 }])],
    ["a negative term", packr.pack([{ kind: "timeout_now", term: -1 }])],
    ["a fractional term", packr.pack([{ kind: "timeout_now", term: 1.5 }])],
    ["an extra key", packr.pack([{ kind: "timeout_now", term: 1, force: true }])],
    ["a long round id", packr.pack([{ kind: "read_request", round: "x".repeat(65) }])],
    ["entries with a gap", encodeRaftFrame([encodeRaftMessage(gap)])],
    [
      "a broken configuration",
      encodeRaftFrame([encodeRaftMessage({ ...append, entries: [broken] })]),
    ],
  ];
  for (const [name, frame] of cases) {
    t.throws(() => decodeRaftFrame(frame), { code: "malformed_message" }, name);
  }
  t.throws(() => decodeRaftFrame(new Uint8Array(maxRaftFrameBytes + 1)), { code: "too_large" });
  const wrong = packr.pack([{ ...append, entries: Array.from({ length: 10_000 }, () => 0) }]);
  t.throws(() => decodeRaftFrame(wrong), { message: /^.{1,200}$/ }, "the error is short");
});

t.test("a proposal round-trips with its id, and a malformed one is rejected", async (t) => {
  const proposal = { id: "session:1", data: Uint8Array.of(1, 2) };
  t.strictSame(decodeProposal(encodeProposal(proposal)), proposal);
  for (const bytes of [[], [0], [5, 1], [65], [1, 0xff]]) {
    t.equal(decodeProposal(Uint8Array.from(bytes)), undefined, JSON.stringify(bytes));
  }
  const request = encodeLeaderRpc({ kind: "propose", proposals: [Uint8Array.of(0)] });
  t.throws(() => decodeLeaderRequest(request), { code: "malformed_message" });
});

const malformed = { code: "malformed_message" };

t.test("a frame holds up to 4,096 messages", async (t) => {
  const makeFrame = (count: number) =>
    encodeRaftFrame(new Array(count).fill(encodeRaftMessage({ kind: "timeout_now", term: 1 })));
  t.equal(decodeRaftFrame(makeFrame(4_096)).length, 4_096);
  t.throws(() => decodeRaftFrame(makeFrame(4_097)), malformed);
});

t.test("a decoding error names the problem and its location", async (t) => {
  const frame = encodeRaftFrame(
    [1, -1].map((term) => encodeRaftMessage({ kind: "timeout_now", term })),
  );
  t.throws(() => decodeRaftFrame(frame), /invalid message at 1\.term: Too small/);
  t.throws(() => decodeRaftFrame(new Uint8Array(4 * 2 ** 20).fill(0xdd)), /invalid msgpack/);
});

t.test(
  "parseEntries accepts up to 65,536 tuples of kind, 48-bit index and term, and bytes",
  async (t) => {
    const good: readonly unknown[] = ["empty", 0, 2 ** 48 - 1, new Uint8Array()];
    t.equal(parseEntries(new Array(65_536).fill(good)).length, 65_536);
    for (const list of ["text", new Array(65_537).fill(good)])
      t.throws(() => parseEntries(list), malformed);
    const numbers = [-1, 0.5, 2 ** 48, "1"].flatMap((value) => [
      good.with(1, value),
      good.with(2, value),
    ]);
    for (const wrong of [
      null,
      [...good, 1],
      good.with(0, "other"),
      good.with(3, "x"),
      ...numbers,
    ]) {
      t.throws(() => parseEntries([wrong]), malformed);
    }
  },
);

t.test("a proposal id has 1 to 64 bytes, and the data may be empty", async (t) => {
  const proposal = { id: "x".repeat(64), data: new Uint8Array() };
  const encoded = encodeProposal(proposal);
  t.strictSame(decodeProposal(encoded), proposal);
  t.equal(decodeProposal(encoded.subarray(0, -1)), undefined);
  t.equal(decodeProposal(new Uint8Array(70).fill(65)), undefined);
  t.throws(() => encodeProposal({ ...proposal, id: "x".repeat(65) }), { code: "too_large" });
});

t.test("one malformed proposal invalidates the whole request", async (t) => {
  const packr = new Packr({ useRecords: false });
  for (const broken of [Buffer.of(0), null]) {
    const request = packr.pack({ kind: "propose", proposals: [Buffer.of(1, 65), broken] });
    t.throws(() => decodeLeaderRequest(request), malformed);
  }
});
