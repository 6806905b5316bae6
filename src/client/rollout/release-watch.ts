// Follows the releases that the awaited services belong to. See docs/design/scheduling.md#releases.

import type { Change, ReleaseView, ServiceView } from "../../api/contract/index.ts";
import type { RolloutVerdict } from "../../api/views/rollout/verdict.ts";
import { runsOncePerRevision } from "../../model/spec/service-queries.ts";
import type { RolloutContext } from "./context.ts";

/** The verdicts that the leader is about to reach as well, and then ends the release for. */
const leaderVerdicts: ReadonlySet<RolloutVerdict["reason"]> = new Set([
  "TasksFailing",
  "BackingOff",
  "JobFailed",
  "DependencyFailed",
  "UpdateFailed",
]);

/** The leader gives a new service 30 s, and then has to see it while it is down. */
const maxDeferralMs = 120_000;

export type ReleaseOptions = {
  readonly namespace: string;
  /** The accepted changes. If absent, the revisions in the first view are followed. */
  readonly changes?: readonly Change[];
  /** The release that the changes began. */
  readonly release?: number | undefined;
  /** Also follows the releases that the services are in the middle of, or have just begun. */
  readonly joinsReleases?: boolean;
  /** Receives the number of each release that is followed. */
  readonly onRelease?: (number: number) => void;
};

/** A release that did not succeed, and that has nothing left to do. */
export type EndedRelease = {
  readonly release: ReleaseView;
  /** The releases after it, oldest first. */
  readonly later: readonly ReleaseView[];
};

export class ReleaseWatch {
  readonly #context: RolloutContext;
  readonly #names: Set<string>;
  readonly #options: ReleaseOptions;
  /** The followed release of each member. */
  readonly #members = new Map<string, number>();
  readonly #seenUnfinished = new Set<string>();
  readonly #deferredSince = new Map<string, number>();
  #services: readonly ServiceView[] | undefined;
  #records: readonly ReleaseView[] | undefined;

  /**
   * The watch adds the other members of a release to `names`, and removes those that a later one
   * took.
   */
  constructor(context: RolloutContext, names: Set<string>, options: ReleaseOptions) {
    this.#context = context;
    this.#names = names;
    this.#options = options;
  }

  /**
   * Returns a followed release once it has gone back or was superseded. Call it with every view of
   * the namespace that shows the accepted changes.
   */
  async check(all: readonly ServiceView[]): Promise<EndedRelease | undefined> {
    if (this.#services === undefined) this.#join(all);
    this.#services = all;
    for (const { name, release } of all) if (!release?.isDone) this.#seenUnfinished.add(name);
    const left = all.filter(({ name, release }) => {
      const followed = this.#members.get(name);
      if (followed === undefined || release === undefined) return false;
      return release.number > followed || ["rolled_back", "superseded"].includes(release.outcome);
    });
    if (left.length === 0) return undefined;
    const records = await this.#fetchRecords();
    for (const { name } of left) {
      const release = records.find(({ number }) => number === this.#members.get(name));
      if (release !== undefined && release.outcome !== "succeeded")
        return {
          release,
          later: records.filter(({ number }) => number > release.number).reverse(),
        };
      this.#members.delete(name);
      this.#names.delete(name);
    }
    return undefined;
  }

  /** The release that this service has made fail, if nothing went back. */
  async findFailedBy(name: string): Promise<ReleaseView | undefined> {
    const { release } = this.#services?.find((each) => each.name === name) ?? {};
    if (!this.#members.has(name) || release?.failedService !== name) return undefined;
    return (await this.#fetchRecords()).find(({ number }) => number === release.number);
  }

  /** Whether the leader has seen the service complete its part of a followed release. */
  isDone({ name, release }: ServiceView): boolean {
    return release?.isDone === true && release.number === this.#members.get(name);
  }

  /** Whether the service is done, after a monitor period. A change that keeps its containers has none. */
  hasMonitored(service: ServiceView): boolean {
    return this.isDone(service) && this.#seenUnfinished.has(service.name);
  }

  /**
   * Whether the leader will report the service as done. The wait does not rely on that once a member
   * is paused or given up on, because others may wait for that member.
   */
  isAwaited(service: ServiceView): boolean {
    const number = this.#members.get(service.name);
    if (number === undefined || this.isDone(service)) return false;
    return this.#listMembers(number).every(
      (each) => this.isDone(each) || (this.#names.has(each.name) && each.rollout !== "paused"),
    );
  }

  /** Whether a failure that the client sees is left to the leader, which can still go back. */
  async defers(service: ServiceView, { reason }: RolloutVerdict): Promise<boolean> {
    const { name, release } = service;
    if (!leaderVerdicts.has(reason) || !this.#members.has(name)) return false;
    if (release?.outcome !== "active" || release.isDone) return false;
    const now = this.#context.now();
    if (now - this.#deferredSince.getOrInsert(name, now) > maxDeferralMs) return false;
    const records = this.#records ?? (await this.#fetchRecords());
    const record = records.find(({ number }) => number === release.number);
    if (record === undefined || record.cause === "rollback") return false;
    if (records.some((each) => each.number < record.number && each.outcome === "succeeded"))
      return true;
    return this.#listMembers(release.number).some(({ name, spec }) => {
      const { previous, revision } = record.services.find((each) => each.name === name) ?? {};
      return previous !== undefined && previous !== revision && !runsOncePerRevision(spec);
    });
  }

  #join(all: readonly ServiceView[]): void {
    const { release: own, changes = [], joinsReleases, onRelease } = this.#options;
    const actions = new Map(changes.map(({ name, action }) => [name, action]));
    const numbers = new Set(own === undefined ? [] : [own]);
    for (const service of all) {
      const { name, release } = service;
      if (release === undefined || !this.#names.has(name)) continue;
      const action = actions.get(name);
      // A later release may have taken it over before the first view.
      if (own !== undefined && release.number >= own && action !== undefined && action !== "none")
        this.#members.set(name, own);
      else if (joinsReleases && isUnfinished(service, action)) numbers.add(release.number);
    }
    for (const { name, release, spec } of all) {
      if (release === undefined || !numbers.has(release.number) || spec.awaitsRemoval) continue;
      this.#members.getOrInsert(name, release.number);
      this.#names.add(name);
    }
    for (const number of numbers) onRelease?.(number);
  }

  #listMembers(number: number): readonly ServiceView[] {
    return (this.#services ?? []).filter(({ name }) => this.#members.get(name) === number);
  }

  async #fetchRecords(): Promise<readonly ReleaseView[]> {
    const { client, signal } = this.#context;
    const params = { namespace: this.#options.namespace };
    this.#records = await client.call("listReleases", { params, signal });
    return this.#records;
  }
}

/** Whether a command that did `action` to a service has yet to report how its release ended. */
function isUnfinished({ release, rollout }: ServiceView, action: Change["action"] | undefined) {
  switch (release?.outcome) {
    case "active":
      return true;
    case "failed":
      return !release.isDone;
    case "rolled_back":
      // Deploying the restored version again accepts the rollback.
      return action !== "none" && rollout === "rolled_back";
    default:
      return false;
  }
}
