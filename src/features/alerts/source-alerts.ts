// Detects sources that cannot sync, and namespaces that differ from their repository.

import { describeRef, shortCommit } from "../../lib/git-names.ts";
import { automationsOf } from "../../model/state/automation/records.ts";
import { namespaceOfSource, soleNamespaceOf } from "../../model/state/automation/source-grant.ts";
import { composeKind, formatResource } from "../../model/state/automation/source-inventory.ts";
import { driftOf, type Source } from "../../model/state/automation/source-phase.ts";
import { listUnresolvedReleases } from "../../model/state/releases/undone-releases.ts";
import { commandAction } from "./actions.ts";
import type { AlertCandidate } from "./alert.ts";
import { type AlertContext, quoteError } from "./context.ts";
import { byCount, formatShortList } from "./grammar.ts";

type Problem = Pick<AlertCandidate, "reason" | "cause" | "remedy" | "sinceMs" | "delayMs">;

/** The time that retries and self-healing get before an alert. */
const graceMs = 30_000;

export function detectSourceAlerts(context: AlertContext): readonly AlertCandidate[] {
  return automationsOf(context.state, "source").flatMap((source) => {
    const { name, spec } = source;
    if (spec.isSuspended) return [];
    const object = `source/${name}`;
    return [...findFailure(context, source), ...findDifferences(context, source)].map(
      (problem) => ({
        ...problem,
        id: `${object}:${problem.reason}`,
        object,
        namespace: soleNamespaceOf(source) ?? null,
        severity: "warning" as const,
        tasks: 0,
        actions: [
          commandAction("Details", `skein source status ${name}`),
          commandAction("Sync now", `skein source sync ${name}`),
        ],
      }),
    );
  });
}

function* findFailure(context: AlertContext, { name, spec, status }: Source): Iterable<Problem> {
  const { pollFailure, failure } = status ?? {};
  const quote = (message: string) => quoteError(context, message.replace(/\s+/g, " "));
  if (pollFailure) {
    yield {
      reason: "source_unreachable",
      cause: `The source ${name} cannot read its ${describeRef(spec.ref)}${quote(pollFailure.message)}.`,
      remedy: "Check the Git server and the credentials; the services keep running.",
      sinceMs: pollFailure.sinceMs,
      delayMs: graceMs,
    };
  }
  if (failure) {
    yield {
      reason: "sync_failed",
      cause: `Commit ${shortCommit(failure.commit)} cannot be deployed to ${name}${quote(failure.message)}.`,
      remedy: failure.isPermanent ? "Push a fix." : "Fix that; the sync is retried automatically.",
      sinceMs: failure.sinceMs,
      delayMs: failure.isPermanent ? 0 : graceMs,
    };
  }
}

function* findDifferences({ state }: AlertContext, source: Source): Iterable<Problem> {
  const { name, spec, status } = source;
  const namespace = namespaceOfSource(source);
  // A release that went back by itself has its own alert.
  const reported = new Set(
    listUnresolvedReleases(state, namespace).flatMap(({ members }) =>
      members.map((member) => formatResource({ kind: composeKind, name: member.name })),
    ),
  );
  const drift = driftOf(state, source).filter(
    ({ kind, resource }) => kind !== "rolled_back" || !reported.has(resource),
  );
  const describe = (...kinds: readonly string[]) => {
    const names = drift.flatMap(({ kind, resource }) => (kinds.includes(kind) ? resource : []));
    return (
      names.length > 0 &&
      `In ${name}, ${formatShortList(names)} ${byCount(names.length, "was", "were")}`
    );
  };
  const [rolledBack, changed] = [describe("rolled_back"), describe("modified", "missing")];
  if (rolledBack) {
    yield {
      reason: "sync_rolled_back",
      cause: `${rolledBack} rolled back from what the repository declares.`,
      remedy: "Push a fix or a revert; the same content is retried only on request.",
      sinceMs: undefined,
    };
  }
  if (changed) {
    yield {
      reason: "source_drifted",
      cause: `${changed} changed or removed outside Git.`,
      remedy: "Commit the change to keep it, or sync to undo it.",
      sinceMs: undefined,
      delayMs: spec.selfHeals || status?.attempt ? graceMs : 0,
    };
  }
}
