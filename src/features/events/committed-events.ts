// Derives events from committed Raft entries, by comparing the state before and after.

import { certificateEvents } from "./committed-certificate-events.ts";
import { nodeEvents } from "./committed-node-events.ts";
import { serviceEvents } from "./committed-service-events.ts";
import { storageEvents } from "./committed-storage-events.ts";
import { storedValueEvents } from "./committed-stored-value-events.ts";
import { taskEvents } from "./committed-task-events.ts";
import { type ClusterEvent, clusterObject, createEvent, type EventDraft } from "./event.ts";
import type { StateTransition } from "./state-transition.ts";

/** Further events of the same entry are only counted. */
export const maxEventsPerEntry = 2_000;

/** Deterministic, so every node derives the same events and can serve queries for them. */
export function deriveCommittedEvents(
  step: StateTransition,
  { timeMs, asker: actor }: Pick<ClusterEvent, "timeMs" | "asker">,
): readonly ClusterEvent[] {
  const drafts = collectDrafts(step);
  const kept = drafts.slice(0, maxEventsPerEntry);
  const omitted = drafts.length - kept.length;
  const message = `${omitted} more events of this Raft log entry were omitted.`;
  if (omitted > 0) kept.push({ reason: "EventsLost", object: clusterObject, message });
  const { index } = step.after;
  const entry = { index, timeMs, ...(actor && { asker: actor }) };
  return kept.map((draft, sequence) => createEvent(draft, { by: "log", sequence, ...entry }));
}

function collectDrafts(step: StateTransition): EventDraft[] {
  return [
    ...clusterEvents(step),
    ...nodeEvents(step),
    ...storedValueEvents(step),
    ...certificateEvents(step),
    ...storageEvents(step),
    ...serviceEvents(step),
    ...taskEvents(step),
  ];
}

function clusterEvents({ before, after }: StateTransition): readonly EventDraft[] {
  const drafts: EventDraft[] = [];
  const emit = (reason: EventDraft["reason"], message: string) =>
    drafts.push({ reason, object: clusterObject, message });
  if (before.clusterId === "" && after.clusterId !== "") {
    emit("ClusterCreated", `Cluster ${after.clusterId} was created.`);
  }
  if (before.maxVoters !== after.maxVoters && after.maxVoters !== undefined) {
    emit("VoterLimitChanged", `The voter limit is now ${after.maxVoters}.`);
  }
  if (before.name !== after.name) emit("ClusterNamed", `The cluster is now named ${after.name}.`);
  if (before.tokens === after.tokens) return drafts;
  for (const { id, role } of after.tokens.values()) {
    if (!before.tokens.has(id)) emit("TokenCreated", `Token ${id} was created with role ${role}.`);
  }
  return drafts;
}
