import type { Test } from "tap";
import { messageOf, type NodeId } from "../../src/lib/index.ts";
import type {
  MemoryLogStorage,
  PeerMessage,
  RaftRunnerOptions,
  RaftTransport,
} from "../../src/raft/index.ts";
import {
  decodeLeaderResponse,
  encodeLeaderRpc,
  type LeaderRequest,
} from "../../src/raft/proposal.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import {
  a,
  b,
  configurationEntry,
  noAbort,
  recordingLogger,
  storageWith,
  trackOutcome,
} from "./builders.ts";
import { MemoryRaftNetwork, startNode, toBytes } from "./runners.ts";

type Options = Partial<RaftRunnerOptions> & { readonly memory?: MemoryLogStorage };

/**
 * Starts the runner of `a` in virtual time, with an election timeout of one second. The test plays
 * all peers. Those in `autoAcking` grant every vote and accept every append.
 */
export async function startScriptedRunner(t: Test, voters: string, options: Options = {}) {
  const [clock, network] = [new VirtualClock(), new MemoryRaftNetwork()];
  const { logger, logged } = recordingLogger();
  const autoAcking = new Set<NodeId>();
  const sent: (PeerMessage & { readonly to: NodeId })[] = [];
  const [subscribedTo, fatal]: [NodeId[], string[]] = [[], []];
  let receive: Parameters<RaftTransport["onMessages"]>[0] = () => undefined;
  const plain = network.transport(a);
  const transport: RaftTransport = {
    ...plain,
    onMessages: (listener) => {
      receive = listener;
    },
    send: (to, messages) => {
      sent.push(...messages.map((message) => ({ ...message, to })));
      if (autoAcking.has(to)) queueMicrotask(() => receive(to, messages.flatMap(acknowledge)));
    },
    openStream: (to, abortable) => {
      subscribedTo.push(to);
      return plain.openStream(to, abortable);
    },
  };
  const node = await startNode(network, a, {
    ...{ clock, logger, transport },
    memory: storageWith([configurationEntry(1, voters)]),
    timing: { tickMs: 100, heartbeatTicks: 3, electionTicks: 10 },
    random: { next: () => 0 },
    nextTurn: queueMicrotask,
    onFatal: (error) => fatal.push(messageOf(error)),
    ...options,
  });
  // Not awaited: a test may leave a write hanging.
  t.teardown(() => void node.runner[Symbol.asyncDispose]());
  await clock.advance(0);
  const peer = network.transport(b);
  return {
    ...node,
    ...{ clock, network, peer, autoAcking, subscribedTo, fatal, logged },
    status: () => node.runner.status.get(),
    propose: (text: string, id = text) =>
      trackOutcome(node.runner.propose(toBytes(text), { ...noAbort, id })),
    /** Clears the sent messages and returns those of one kind. */
    take: (kind: PeerMessage["kind"]) => sent.splice(0).filter((each) => each.kind === kind),
    receive: async (message: PeerMessage, from = b) => {
      receive(from, [message]);
      await clock.advance(0);
    },
    request: async (request: LeaderRequest) => {
      const response = await peer.request(a, encodeLeaderRpc(request), noAbort);
      await clock.advance(0);
      return decodeLeaderResponse(response);
    },
  };
}

/** Starts `a` as leader of `b` and an unresponsive `c` in term 2, with two entries committed. */
export async function startLeader(t: Test, options: Options = {}) {
  const node = await startScriptedRunner(t, "abc", options);
  node.autoAcking.add(b);
  await node.receive({ kind: "timeout_now", term: 1 });
  await node.clock.advance(100);
  node.take("append_request");
  return node;
}

function acknowledge(message: PeerMessage): PeerMessage[] {
  if (!("term" in message)) return [];
  const { kind, term } = message;
  if (kind === "vote_request") return [{ kind: "vote_response", term, isGranted: true }];
  if (kind === "heartbeat")
    return [{ kind: "heartbeat_response", term, readContext: message.readContext }];
  if (kind !== "append_request") return [];
  return [
    { kind: "append_accepted", term, matchIndex: message.previous.index + message.entries.length },
  ];
}
