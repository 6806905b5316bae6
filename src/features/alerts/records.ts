// Converts between alerts and their records in the replicated state.

import { elapsedMs } from "../../lib/index.ts";
import { mask } from "../../model/reasons/mask.ts";
import {
  type AlertRecord,
  type AlertRecovery,
  maxAlertRecords,
  type RecordAlertsCommand,
} from "../../model/state/alert-record.ts";
import { type ClusterState, sameValue } from "../../model/state/index.ts";
import { type ActiveAlert, type AlertCandidate, taskFailureReasons } from "./alert.ts";

/** Warnings leave room for what is broken. */
const maxRecords = { warning: maxAlertRecords - 200, broken: maxAlertRecords };
const maxPutsPerCommand = 50;
const maxTextLength = 1_000;
/** A cause may change with every crash, which must not cost a log entry each. */
const refreshTextMs = 300_000;

const indexes = new WeakMap<readonly AlertRecord[], ReadonlyMap<string, AlertRecord>>();

export function findRecord(
  { alerts }: ClusterState,
  { id, recordId = id }: Pick<AlertCandidate, "id" | "recordId">,
): AlertRecord | undefined {
  if (alerts === undefined) return undefined;
  const index = () => new Map(alerts.map((record) => [record.id, record]));
  return indexes.getOrInsertComputed(alerts, index).get(recordId);
}

/** Shows the records that await evidence. Failing tasks get only their latest diagnosis. */
export function describeUnconfirmed(
  unconfirmed: readonly AlertRecord[],
  detected: readonly ActiveAlert[],
): readonly ActiveAlert[] {
  const failing = new Set(
    detected.filter(({ reason }) => taskFailureReasons.has(reason)).map(({ object }) => object),
  );
  const stale = new Set(
    detected.filter(({ reason }) => reason === "node_stale").map(({ object }) => object),
  );
  const alerts: ActiveAlert[] = [];
  for (const record of unconfirmed.toSorted((a, b) => b.recordedAtMs - a.recordedAtMs)) {
    // The node is still down, but starting its daemon would not help.
    if (record.reason === "node_lost" && stale.has(record.object)) continue;
    if (taskFailureReasons.has(record.reason)) {
      if (failing.has(record.object)) continue;
      failing.add(record.object);
    }
    const { recordedAtMs: _recordedAtMs, ...alert } = record;
    // A record quotes no program, since everyone can read it.
    const unquoted = record.cause.replaceAll(mask, "…");
    const hint = unquoted === record.cause ? "" : " For the error, see `skein events`.";
    const cause = `${unquoted} Recovery is not confirmed yet.${hint}`;
    // The record was written from an alert. Its schema is wider to allow for newer releases.
    alerts.push({ ...alert, cause } as ActiveAlert);
  }
  return alerts;
}

export type AlertFindings = {
  /** The alerts whose problem is visible now, worst first. */
  readonly detected: readonly ActiveAlert[];
  /** The ids of the records whose alert has ended. */
  readonly ended: readonly string[];
};

/** Returns the command that brings the records up to date, unless they are. */
export function planRecords(
  state: ClusterState,
  { detected, ended }: AlertFindings,
  nowMs: number,
): RecordAlertsCommand | undefined {
  const put: AlertRecord[] = [];
  let count = (state.alerts?.length ?? 0) - ended.length;
  for (const alert of detected) {
    // It is one node's view, and would be over by the time that it is committed.
    if (alert.reason === "no_quorum") continue;
    const known = findRecord(state, alert);
    const record = toRecord(alert, known, nowMs);
    if (known ? isOutdated(known, record) : count < maxRecords[alert.severity]) {
      put.push(record);
      if (known === undefined) count += 1;
    }
    if (put.length === maxPutsPerCommand) break;
  }
  if (put.length === 0 && ended.length === 0) return undefined;
  return { kind: "record_alerts", put, remove: [...ended] };
}

function toRecord(alert: ActiveAlert, known: AlertRecord | undefined, nowMs: number): AlertRecord {
  const { recordId = alert.id, recovery, ...fields } = alert;
  return {
    ...fields,
    id: recordId,
    cause: alert.cause.slice(0, maxTextLength).toWellFormed(),
    remedy: alert.remedy.slice(0, maxTextLength).toWellFormed(),
    ...(recovery && { recovery: mergeRecovery(known?.recovery, recovery) }),
    recordedAtMs: nowMs,
  };
}

/** A restarted daemon has forgotten how far apart the crashes were, so that time never shrinks. */
function mergeRecovery(known: AlertRecovery | undefined, next: AlertRecovery): AlertRecovery {
  if (known?.stableMs === undefined || known.revision !== next.revision) return next;
  return { ...next, stableMs: Math.max(known.stableMs, next.stableMs ?? 0) };
}

function isOutdated(known: AlertRecord, next: AlertRecord): boolean {
  if (known.severity !== next.severity || !sameValue(known.recovery, next.recovery)) return true;
  const isRefreshDue = elapsedMs(known.recordedAtMs, next.recordedAtMs) >= refreshTextMs;
  return isRefreshDue && known.cause !== next.cause;
}
