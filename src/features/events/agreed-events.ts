// Derives events from committed Raft entries, by comparing the state before and after.

import { certificateEvents } from "./agreed-certificate-events.ts";
import { nodeEvents } from "./agreed-node-events.ts";
import { serviceEvents } from "./agreed-service-events.ts";
import type { AgreedStep } from "./agreed-step.ts";
import { storageEvents } from "./agreed-storage-events.ts";
import { taskEvents } from "./agreed-task-events.ts";
import { valueEvents } from "./agreed-value-events.ts";
import { type ClusterEvent, clusterObject, type EventDraft, eventOf } from "./event.ts";

/** Further events of the same entry are only counted. */
export const maxEventsPerEntry = 2_000;

/** Deterministic, so every node derives the same events and can serve queries for them. */
export function agreedEvents(
  step: AgreedStep,
  { timeMs, asker }: Pick<ClusterEvent, "timeMs" | "asker">,
): readonly ClusterEvent[] {
  const drafts = draftsOf(step);
  const told = drafts.slice(0, maxEventsPerEntry);
  const left = drafts.length - told.length;
  const message = `${left} more events of this Raft log entry were omitted.`;
  if (left > 0) told.push({ reason: "EventsLost", object: clusterObject, message });
  const { index } = step.after;
  const entry = { index, timeMs, ...(asker && { asker }) };
  return told.map((draft, sequence) => eventOf(draft, { by: "log", sequence, ...entry }));
}

function draftsOf(step: AgreedStep): EventDraft[] {
  return [
    ...clusterEvents(step),
    ...nodeEvents(step),
    ...valueEvents(step),
    ...certificateEvents(step),
    ...storageEvents(step),
    ...serviceEvents(step),
    ...taskEvents(step),
  ];
}

function clusterEvents({ before, after }: AgreedStep): readonly EventDraft[] {
  const drafts: EventDraft[] = [];
  const tell = (reason: EventDraft["reason"], message: string) =>
    drafts.push({ reason, object: clusterObject, message });
  if (before.clusterId === "" && after.clusterId !== "") {
    tell("ClusterCreated", `Cluster ${after.clusterId} was created.`);
  }
  if (before.maxVoters !== after.maxVoters && after.maxVoters !== undefined) {
    tell("VoterLimitChanged", `The voter limit is now ${after.maxVoters}.`);
  }
  if (before.name !== after.name) tell("ClusterNamed", `The cluster is now named ${after.name}.`);
  if (before.tokens === after.tokens) return drafts;
  for (const { id, role } of after.tokens.values()) {
    if (!before.tokens.has(id)) tell("TokenCreated", `Token ${id} was created with role ${role}.`);
  }
  return drafts;
}
