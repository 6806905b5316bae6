// Judges what users see. It knows what was declared and what the running operations may cost, and
// nothing about tasks, leaders or the log.

import type { AlertView } from "../../../src/api/contract/observability/alerts.ts";
import type { ProtectedVolumeView } from "../../../src/api/contract/storage/replication.ts";
import type { Cost } from "./costs.ts";
import {
  type Component,
  declaredCopies,
  type Format,
  floatingAddress,
  formats,
  hasRows,
} from "./release.ts";

export type Alert = Pick<AlertView, "reason" | "object" | "namespace" | "cause">;
type Volume = Pick<
  ProtectedVolumeView,
  "name" | "namespace" | "state" | "cause" | "desiredCopies" | "copiesInSync" | "backup"
>;
/** `atMs` is when its commit was acknowledged. */
type Row = { id: number; atMs: number };
/** The times are those of its connection. It has a status if it got an HTTP response. */
type Failure = { message: string; openedMs: number; closedMs: number; status?: number };
/** `via` is a node's name, or the floating address. */
type Attempt = { format: Format; via: string; version?: number; failure?: Failure };

/** `atMs` is when a request, commit or query of rows began, and when the others were seen. */
export type Observation = { atMs: number } & (
  | (Attempt & { kind: "request"; replica?: string })
  | (Attempt & { kind: "commit"; row?: Row })
  | { kind: "alerts"; via: string; alerts: readonly Alert[] }
  | { kind: "notifications"; alerts: readonly Alert[] }
  | { kind: "volumes"; via: string; volumes: readonly Volume[] }
  | { kind: "rows"; format: Format; ids: ReadonlySet<number> }
);

export type Observed<Kind> = Extract<Observation, { kind: Kind }>;
export type Workload = { readonly format: Format; readonly component: Component };

/** A period in which a rule is relaxed or added. It lasts until `untilMs` is set. */
export type Period = { readonly fromMs: number; untilMs?: number } & (
  | { readonly kind: "cost"; readonly cost: Cost; readonly affected: readonly Format[] }
  /** The node has no power, or is not ready again yet. */
  | { readonly kind: "off"; readonly via: string }
  /** The floating address may move once. `broken` collects the connections that this explains. */
  | { readonly kind: "address move"; broken?: readonly Failure[] }
  /** The workload has a mistake, so its alerts are justified. */
  | { readonly kind: "may alert"; readonly workload: Workload }
  /** The mistake has been reported, and nobody has begun to correct it. */
  | { readonly kind: "must alert"; readonly workload: Workload }
);

/** Backups are due every minute. One may be cut short by an operation, and is retried in another. */
const maxBackupAgeMs = 240_000;
const notificationDelayMs = 45_000;
/** From one node giving up the floating address until the next has announced it. */
const addressMoveMs = 1_000;

export function isAbout({ format, component }: Workload, alert: Alert): boolean {
  return alert.object === `service/${format}/${component}`;
}

/** A mistake may also be reported for the source that deployed it. */
export function isCausedBy(workload: Workload, alert: Alert): boolean {
  const isOfCommit = alert.reason === "sync_failed" || alert.reason === "sync_rolled_back";
  return isAbout(workload, alert) || (isOfCommit && alert.object === `source/${workload.format}`);
}

export class Checker {
  readonly periods: Period[] = [];
  readonly #startedAtMs: number;
  readonly #acknowledged: Record<Format, Row[]> = { compose: [], helm: [] };
  /** When each client last committed, by format and node. */
  readonly #lastCommitMs = new Map<string, number>();
  readonly totals = { requests: 0, failedRequests: 0, commits: 0, longestPauseMs: 0 };

  constructor(startedAtMs: number) {
    this.#startedAtMs = startedAtMs;
  }

  /** Returns the violation that an observation shows, if any. */
  check(seen: Observation): string | undefined {
    if (seen.atMs < this.#startedAtMs) return undefined;
    switch (seen.kind) {
      case "request":
        return this.#checkRequest(seen);
      case "commit":
        return this.#checkCommit(seen);
      case "rows":
        return this.#checkRows(seen);
      case "alerts":
        return this.#findMissingAlert(seen, seen.via, 0) ?? this.#findFalseAlert(seen);
      case "notifications":
        return this.#findMissingAlert(seen, "the receiver", notificationDelayMs);
      case "volumes":
        return formats.map((format) => this.#checkProtection(seen, format)).find(Boolean);
    }
  }

  /** Whether an attempt has failed because it went to a node that was off. */
  wasOff({ via, atMs, failure }: Observed<"request" | "commit">): boolean {
    if (failure === undefined) return false;
    return this.#active("off", atMs, failure.closedMs).some((period) => period.via === via);
  }

  /** After a restore or a failover, the newest rows may be missing. */
  forgetRowsSince(format: Format, sinceMs: number): void {
    this.#acknowledged[format] = this.#acknowledged[format].filter(({ atMs }) => atMs < sinceMs);
  }

  #costsTo(format: Format, atMs: number): Cost[] {
    return this.#active("cost", atMs)
      .filter(({ affected }) => affected.includes(format))
      .map(({ cost }) => cost);
  }

  #isOffline(format: Format, atMs: number): boolean {
    return this.#costsTo(format, atMs).some(({ isOffline }) => isOffline);
  }

  /** The periods of a kind that include an instant, or overlap an interval. */
  #active<Kind extends Period["kind"]>(kind: Kind, fromMs: number, untilMs = fromMs) {
    return this.periods.filter(
      (period): period is Extract<Period, { kind: Kind }> =>
        period.kind === kind && period.fromMs <= untilMs && fromMs < (period.untilMs ?? Infinity),
    );
  }

  /** Whether the loss of a node, or a move of the floating address, explains a failure. */
  #isCutOff({ via, atMs, failure }: Observed<"request" | "commit">): boolean {
    if (failure === undefined) return false;
    const isDisrupted = this.#active("cost", atMs, failure.closedMs).some(
      ({ cost, fromMs }) => cost.disruptionMs !== undefined && atMs < fromMs + cost.disruptionMs,
    );
    if (isDisrupted) return true;
    const [move] = this.#active("address move", atMs, failure.closedMs);
    if (move === undefined || via !== floatingAddress || failure.status !== undefined) return false;
    move.broken = [...(move.broken ?? []), failure];
    const lastOpenedMs = Math.max(...move.broken.map(({ openedMs }) => openedMs));
    return move.broken.every(({ closedMs }) => lastOpenedMs <= closedMs + addressMoveMs);
  }

  #checkRequest(seen: Observed<"request">): string | undefined {
    const { format, via, atMs, failure } = seen;
    this.totals.requests += 1;
    if (failure === undefined || this.#isOffline(format, atMs)) return undefined;
    this.totals.failedRequests += 1;
    if (this.#isCutOff(seen)) return undefined;
    return `a request to ${format} through ${via} failed: ${failure.message}`;
  }

  #checkCommit(seen: Observed<"commit">): string | undefined {
    const { format, via, atMs, row } = seen;
    const error = seen.failure?.message;
    const client = `${format} through ${via}`;
    const outage = this.periods.findLast((period) => period.kind === "off" && period.via === via);
    const reachableSinceMs = outage ? (outage.untilMs ?? atMs) : this.#startedAtMs;
    const pauseMs = atMs - Math.max(this.#lastCommitMs.get(client) ?? 0, reachableSinceMs);
    this.totals.longestPauseMs = Math.max(this.totals.longestPauseMs, pauseMs);
    if (row !== undefined) {
      this.totals.commits += 1;
      this.#lastCommitMs.set(client, atMs);
      this.#acknowledged[format].push(row);
      return undefined;
    }
    if (this.#isOffline(format, atMs)) {
      this.#lastCommitMs.set(client, atMs);
      return undefined;
    }
    const limitMs = this.#costsTo(format, atMs).reduce(
      (sum, cost) => sum + (cost.databasePauseMs ?? 0),
      0,
    );
    if (limitMs === 0)
      return this.#isCutOff(seen) ? undefined : `a commit to ${client} failed: ${error}`;
    if (pauseMs <= limitMs) return undefined;
    return `commits to ${client} have failed for ${pauseMs} ms: ${error}`;
  }

  /** A commit that was still in flight when the rows were read is left to the next reading. */
  #checkRows({ format, atMs, ids }: Observed<"rows">): string | undefined {
    const lost = this.#acknowledged[format].filter((row) => row.atMs < atMs && !ids.has(row.id));
    if (lost.length === 0) return undefined;
    return `${format} has lost ${lost.length} acknowledged rows, from id ${lost[0]?.id}`;
  }

  #findMissingAlert(seen: Observed<"alerts" | "notifications">, where: string, delayMs: number) {
    const missing = this.#active("must alert", seen.atMs)
      .filter(({ fromMs }) => seen.atMs >= fromMs + delayMs)
      .find(({ workload }) => !seen.alerts.some((alert) => isAbout(workload, alert)))?.workload;
    return missing && `${where} has no alert for the broken ${missing.format}/${missing.component}`;
  }

  #findFalseAlert({ via, atMs, alerts }: Observed<"alerts">): string | undefined {
    const reasons = this.#active("cost", atMs).flatMap(({ cost }) => cost.alerts ?? []);
    const broken = this.#active("may alert", atMs).map(({ workload }) => workload);
    const alert = alerts
      .filter(({ reason }) => !reasons.includes(reason))
      .find((alert) => !broken.some((workload) => isCausedBy(workload, alert)));
    return alert && `${via} has the alert ${alert.reason} for ${alert.object}: ${alert.cause}`;
  }

  #checkProtection({ via, atMs, volumes }: Observed<"volumes">, format: Format) {
    if (this.#costsTo(format, atMs).some(({ deletesData }) => deletesData)) return undefined;
    const subject = `according to ${via}, the volume of ${format}`;
    const volume = volumes.find((each) => hasRows(format, each));
    if (volume?.desiredCopies !== declaredCopies || volume.backup === undefined)
      return `${subject} has lost its declared copies or backups`;
    const mayDegrade = this.#active("cost", atMs).some(({ cost }) => cost.degradesCopies);
    if (volume.copiesInSync < declaredCopies && !mayDegrade)
      return `${subject} has ${volume.copiesInSync} of ${declaredCopies} copies in sync`;
    const { lastAt } = volume.backup;
    const ageMs = atMs - (lastAt === null ? this.#startedAtMs : Date.parse(lastAt));
    return ageMs > maxBackupAgeMs ? `${subject} has had no backup for ${ageMs} ms` : undefined;
  }
}
