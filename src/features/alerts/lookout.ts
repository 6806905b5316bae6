// Runs all alert detectors over a node's view of the cluster, and tracks when each alert began.

import { elapsedMs, type NodeId, type ServiceKey } from "../../lib/index.ts";
import { compareText, onsetKeys } from "../../model/state/index.ts";
import { type Explanations, explainPending } from "../../scheduler/index.ts";
import { type Concern, type Finding, ofService } from "./concern.ts";
import { decisionFindings } from "./decisions.ts";
import { certificateFindings } from "./host-names.ts";
import { machineFindings } from "./machines.ts";
import {
  dependencyFindings,
  isPendingAtLeader,
  mayBePending,
  unplacedFindings,
  vacancies,
} from "./pending.ts";
import { type Case, type Circumstances, caseOf, onsetOf, type Scene } from "./scene.ts";
import { serviceFindings } from "./services.ts";
import { isExplainedBy, storageFindings } from "./storage.ts";
import { type Sightings, Survey } from "./survey.ts";
import { WaysBack } from "./ways-back.ts";

/**
 * How long scheduler explanations are cached. A state or membership change also invalidates them.
 */
const replanMs = 5_000;
/**
 * After a longer gap between evaluations, a problem cannot be assumed to have lasted throughout.
 */
const memoryMs = 60_000;
/**
 * A reported start time up to this long after the local detection belongs to the same occurrence.
 */
const lagMs = 5_000;
/** Reasons with an authoritative start time: a later one means another outage or update. */
const dated: ReadonlySet<Finding["reason"]> = new Set(["node_lost", "update_rolled_back"]);

export type Outlook = {
  /** Sorted by severity, worst first. */
  readonly concerns: readonly Concern[];
  readonly sightings: Sightings;
  /** Per service, the number of slots that have no task and fit on no node. */
  readonly unplaced: ReadonlyMap<ServiceKey, number>;
};

type Planned = {
  readonly from: readonly unknown[];
  readonly atMs: number;
  readonly untilMs: number;
  readonly explanations: Explanations;
};

/**
 * Derives alerts from its inputs. It keeps only caches, the ids of the active alerts, and
 * first-seen times for problems whose start the inputs do not record.
 */
export class Lookout {
  #survey = new Survey();
  #waysBack = new WaysBack();
  #planned: Planned | undefined;
  /** Services that may have been pending at the last evaluation. */
  #doubted: ReadonlySet<ServiceKey> = new Set();
  #sinceMs: ReadonlyMap<string, number> = new Map();
  #told: ReadonlySet<string> = new Set();
  #lookedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * @param options.isPeriodic another evaluation follows soon, so a task that was just lost gets
   * time to be replaced
   */
  look(circumstances: Circumstances, { looksAgain = false } = {}): Outlook {
    const { state, observations, nowMs } = circumstances;
    const sightings = this.#survey.look(state, observations, nowMs);
    const revisionBack = (found: Case) => this.#waysBack.revisionOf(circumstances, found);
    const scene = { ...circumstances, sightings, revisionBack };
    const cases = [...state.services]
      .filter(([, { spec }]) => spec.isStopped !== true)
      .map(([key, service]) => caseOf(scene, key, service));
    const unsure = this.#worthAsking(scene, cases, looksAgain);
    const explanations = this.#explain(scene, unsure);
    const pendingOf = ({ key }: Case) => explanations.get(key) ?? [];
    const losses = storageFindings(scene);
    const placeless = unsure.flatMap((each) =>
      unplacedFindings(
        scene,
        each,
        pendingOf(each).filter((slot) => !isExplainedBy(losses, slot)),
      ),
    );
    const told = new Set(this.#concerns(placeless, nowMs).map(({ id }) => id));
    const toldVacant = (each: Case) =>
      told.size > 0 && told.has(ofService(each.key, "no_place").id)
        ? vacancies(scene, each, pendingOf(each))
        : [];
    const findings = [
      ...decisionFindings(scene),
      ...state.nodes.values().flatMap((node) => machineFindings(scene, node)),
      ...cases.flatMap((each) => serviceFindings(scene, each, toldVacant(each))),
      ...losses,
      ...placeless,
      ...certificateFindings(scene),
    ];
    const broken = new Set(
      this.#concerns(findings, nowMs).flatMap((each) =>
        each.severity === "broken" ? each.object : [],
      ),
    );
    findings.push(
      ...unsure.flatMap((each) => dependencyFindings(scene, each, pendingOf(each), broken)),
    );
    const concerns = this.#concerns(findings, nowMs).sort(worstFirst);
    this.#sinceMs = new Map(findings.map((each) => [each.id, this.#sinceOf(each, nowMs)]));
    this.#told = new Set(concerns.map(({ id }) => id));
    this.#lookedAtMs = nowMs;
    const unplaced = new Map(
      unsure.map((each) => [each.key, vacancies(scene, each, pendingOf(each)).length]),
    );
    return { concerns, sightings, unplaced };
  }

  /** Releases the caches that grow with the cluster. */
  rest(): void {
    this.#survey = new Survey();
    this.#waysBack = new WaysBack();
    this.#planned = undefined;
  }

  /**
   * Selects the services to explain. Planning cost grows with the cluster, and most gaps close
   * unaided.
   */
  #worthAsking(scene: Scene, cases: readonly Case[], looksAgain: boolean): readonly Case[] {
    const unsure = cases.filter((each) => mayBePending(scene, each));
    const before = this.#doubted;
    this.#doubted = new Set(unsure.map(({ key }) => key));
    if (!looksAgain || !scene.log.hasQuorum) return unsure;
    return unsure.filter(({ key }) => before.has(key) || isPendingAtLeader(scene, key));
  }

  #explain(scene: Scene, cases: readonly Case[]): Explanations {
    if (cases.length === 0) return new Map();
    const { state, observations, nowMs, startedAtMs } = scene;
    const keys = cases.map(({ key }) => key);
    const from = [state, observations.members, observations.reports.size, keys.join()];
    const known = this.#planned;
    const isFresh = known !== undefined && known.atMs <= nowMs && nowMs < known.untilMs;
    if (isFresh && from.every((each, i) => each === known.from[i])) {
      return known.explanations;
    }
    const { explanations, nextWakeMs = Number.POSITIVE_INFINITY } = explainPending({
      ...{ state, observations, now: nowMs, leaderSinceMs: startedAtMs },
      silentForMs: silentEngines(scene),
      only: new Set(keys),
    });
    this.#planned = {
      from,
      atMs: nowMs,
      untilMs: Math.min(nextWakeMs, nowMs + replanMs),
      explanations,
    };
    return explanations;
  }

  /**
   * Returns the distinct candidates whose delay has passed. An active alert stays until it is
   * resolved.
   */
  #concerns(findings: readonly Finding[], nowMs: number): Concern[] {
    const concerns = new Map<string, Concern>();
    for (const each of findings) {
      const { patienceMs = 0, ...fields } = each;
      const sinceMs = this.#sinceOf(each, nowMs);
      const wasTold = this.#told.has(each.id) && sinceMs <= this.#lookedAtMs;
      if (patienceMs === 0 || wasTold || nowMs - sinceMs >= patienceMs) {
        concerns.getOrInsert(each.id, { ...fields, sinceMs });
      }
    }
    return [...concerns.values()];
  }

  /**
   * Prefers the first-seen time, because a new leader or a replacement task resets the reported
   * one.
   */
  #sinceOf({ id, reason, sinceMs }: Finding, nowMs: number): number {
    const isRemembered = elapsedMs(this.#lookedAtMs, nowMs) <= memoryMs && !dated.has(reason);
    const seenMs = (isRemembered ? this.#sinceMs.get(id) : undefined) ?? nowMs;
    return sinceMs !== undefined && sinceMs <= seenMs + lagMs ? sinceMs : seenMs;
  }
}

/** How long each container engine has been unresponsive. The leader measures this separately. */
function silentEngines(scene: Scene): ReadonlyMap<NodeId, number> {
  const silent = [...scene.observations.reports].filter(([, report]) => report.isEngineSilent);
  return new Map(
    silent.map(([id]) => [id, scene.nowMs - (onsetOf(scene, id, onsetKeys.engine)?.sinceMs ?? 0)]),
  );
}

/** Within a severity, ids sort as cluster, node, service, which puts likely causes first. */
function worstFirst(a: Concern, b: Concern): number {
  return compareText(a.severity, b.severity) || compareText(a.id, b.id);
}
