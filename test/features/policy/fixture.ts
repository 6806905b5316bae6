// The real `submit`, gate and reviewer over a state machine without Raft.

import type { EventDraft } from "../../../src/features/events/index.ts";
import { createReviewer, type ReviewDeps } from "../../../src/features/policy/review.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import type { PolicySpec } from "../../../src/model/state/automation/policy.ts";
import {
  ClusterStore,
  type Command,
  type CommandLog,
  encodeCommand,
  noObservations,
} from "../../../src/model/state/index.ts";
import { PolicyGate } from "../../../src/node/consensus/policy-gate.ts";
import { createSubmit } from "../../../src/node/consensus/submit.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { bootstrap } from "../../builders.ts";

export const digest = `@sha256:${"a".repeat(64)}`;
export const { signal } = new AbortController();

export const put = (...specs: ServiceSpec[]): Command => ({
  kind: "put_services",
  specs,
  nowMs: 1,
});

export function setPolicy(spec: Partial<PolicySpec>, name = "base"): Command {
  return {
    kind: "put_automation",
    record: { kind: "policy", name, spec: { mode: "enforce", ...spec } },
  };
}

export function createNode(overrides: Partial<ReviewDeps> = {}) {
  const store = new ClusterStore();
  const { state } = store;
  const append = (data: Uint8Array) => {
    store.apply({ index: state.get().index + 1, data });
    return state.get().index;
  };
  const commit = (...commands: Command[]) => {
    for (const command of commands) append(encodeCommand(command));
  };
  commit(bootstrap);
  /** Committed, but not applied on this node until it catches up. */
  const unapplied: Command[] = [];
  const events: EventDraft[] = [];
  const clock = new VirtualClock();
  const policyGate = new PolicyGate({ state, barrier: async () => commit(...unapplied.splice(0)) });
  const reviewer = createReviewer({
    clock,
    note: (draft) => events.push(draft),
    checkImages: async () => [],
    readImageUser: async () => "",
    ...overrides,
  });
  policyGate.attach(reviewer);
  const submit = createSubmit({
    self: nodeId("n1"),
    store,
    observations: new Cell(noObservations),
    log: { propose: async (data: Uint8Array) => append(data) } as unknown as CommandLog,
    now: () => 1,
    tokenNow: () => 1,
    policyGate,
  });
  /** Returns the refusal, or else the warnings. */
  const verdict = async (command: Command, options: { queuedAtMs?: number } = {}) => {
    const outcome = await submit(command, { signal, ...options });
    return outcome.kind === "accepted"
      ? (outcome.warnings ?? []).join("\n")
      : `${outcome.reason}: ${outcome.message}`;
  };
  return { state, clock, commit, unapplied, events, policyGate, reviewer, submit, verdict };
}
