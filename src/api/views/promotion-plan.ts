// Selects what `skein promote` deploys: a project or one service, with the jobs that they await.

import { serviceKey } from "../../lib/index.ts";
import { isDatabase } from "../../model/spec/database.ts";
import { withImageOf } from "../../model/spec/images/platform-images.ts";
import {
  awaitedJobsOf,
  findHookContainer,
  isJobMode,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { isHookOf } from "../../model/spec/one-off.ts";
import { type ClusterState, imagesOf, type Service } from "../../model/state/index.ts";
import { listProjectServices } from "../../model/state/releases/project-services.ts";
import {
  findMembership,
  isAtRelease,
  isOpen,
  isUpdate,
  releasesOf,
  withHalt,
} from "../../model/state/releases/release.ts";
import type { Release } from "../../model/state/releases/release-record.ts";
import { findSpecToSave } from "../../model/state/releases/saved-specs.ts";
import { isLeftOut } from "../../model/state/releases/undone-releases.ts";
import { ApiError } from "../contract/problem.ts";
import { planProjectCopy } from "./project-copy.ts";
import { buildPromotedSpec } from "./promotion.ts";

export type PromotionRequest = {
  readonly from: string;
  readonly to: string;
  /** If absent, all services that both namespaces have are promoted. */
  readonly name?: string;
  readonly isWhole: boolean;
  /** Creates all services in an empty namespace, for the data of a backup. */
  readonly isCopy?: boolean | undefined;
};

export type PromotionPlan = {
  /** Empty if there is nothing to promote. A named service comes first. */
  readonly specs: readonly ServiceSpec[];
  /** The newest version among the services that the plan was made from. */
  readonly version: number;
  /** The source's services that are not created. For one service, only the jobs that it awaits. */
  readonly onlyInSource: string[];
  /** The target's services that stay as they are. For one service, only the jobs that it awaits. */
  readonly onlyInTarget: string[];
  /** The databases that get another image. */
  readonly databases: string[];
};

/** @throws ApiError if a service cannot be promoted. */
export function planPromotion(state: ClusterState, request: PromotionRequest): PromotionPlan {
  if (request.isCopy) return planProjectCopy(state, request);
  const { from, to, name } = request;
  const sides = new Sides(state, request);
  const sources = listProjectServices(state, from).filter(
    (each) => !isLeftOut(state, each) && !each.spec.awaitsRemoval,
  );
  const targets = listProjectServices(state, to);
  const roots =
    name === undefined
      ? sources.filter(({ spec }) => !spec.hook && sides.findTarget(spec.name))
      : [state.services.get(serviceKey(from, name))].filter((each) => each !== undefined);
  const specs = new Map(roots.map((source) => [source.spec.name, sides.promote(source)]));
  // The loop also visits the entries that it adds.
  for (const spec of specs.values()) {
    for (const { service, condition, isRequired } of spec.dependsOn ?? []) {
      const isCarried = condition === "completed" || (name === undefined && isRequired);
      if (!isCarried || specs.has(service)) continue;
      const dependency = sides.promoteDependency(service, spec);
      if (dependency !== undefined) specs.set(service, dependency);
    }
  }
  const promoted = [...specs.values()];
  const carried = sources.filter(({ spec }) => specs.has(spec.name));
  const read = name === undefined ? [...sources, ...targets] : [...roots, ...carried];
  const listOmitted = (side: readonly Service[], dependents: readonly ServiceSpec[]) => {
    const awaited = new Set(dependents.flatMap(awaitedJobsOf));
    return side
      .map(({ spec }) => spec.name)
      .filter((each) => !specs.has(each) && (name === undefined || awaited.has(each)));
  };
  const sourceSpecs = carried.map(({ spec }) => spec);
  return {
    specs: promoted,
    version: Math.max(0, ...read.map(({ version }) => version)),
    onlyInSource: listOmitted(sources, sourceSpecs),
    onlyInTarget: listOmitted(targets, promoted),
    databases: promoted.filter((spec) => sides.changesDatabase(spec)).map((spec) => spec.name),
  };
}

/** Looks up the two services of a name, and combines them. */
class Sides {
  readonly #state: ClusterState;
  readonly #request: PromotionRequest;

  constructor(state: ClusterState, request: PromotionRequest) {
    this.#state = state;
    this.#request = request;
  }

  findTarget(name: string): Service | undefined {
    return this.#state.services.get(serviceKey(this.#request.to, name));
  }

  promote(source: Service): ServiceSpec {
    const { to: namespace, isWhole } = this.#request;
    const target = this.findTarget(source.spec.name);
    let { spec } = source;
    // `depends_on` is no part of a template, so it may name what only an abandoned release had.
    const dependsOn = spec.dependsOn?.filter(({ service }) => !this.#isAbandoned(service));
    if (dependsOn !== undefined) spec = { ...spec, dependsOn };
    const promoted = buildPromotedSpec({ ...source, spec }, target, { namespace, isWhole });
    return target && isLeftOut(this.#state, target) ? withHalt(promoted, false) : promoted;
  }

  /**
   * A job that runs in the image of the service that awaits it moves with that service, even if the
   * source lacks the job. Otherwise the service would start on the old schema.
   */
  promoteDependency(name: string, dependent: ServiceSpec): ServiceSpec | undefined {
    const source = this.#isAbandoned(name) ? undefined : this.#findSource(name);
    const matching = source && { ...source, spec: findSpecToSave(this.#state, source) };
    const spec = matching ? this.promote(matching) : this.findTarget(name)?.spec;
    if (spec === undefined) return undefined;
    if (isHookOf(spec, dependent)) {
      const container = spec.hook?.hasOwnImage ? undefined : findHookContainer(spec, dependent);
      if (container) return { ...spec, template: withImageOf(spec.template, container.template) };
    }
    if (source !== undefined) return spec;
    const hasSameImage =
      spec.template.image === this.findTarget(dependent.name)?.spec.template.image;
    if (spec.hook || !hasSameImage || !awaitedJobsOf(dependent).includes(name)) return undefined;
    return { ...spec, template: withImageOf(spec.template, dependent.template) };
  }

  changesDatabase({ name, template }: ServiceSpec): boolean {
    const old = this.findTarget(name)?.spec;
    if (old === undefined || isJobMode(old.mode) || !isDatabase(old.template)) return false;
    return !imagesOf(template).isSubsetOf(imagesOf(old.template));
  }

  #findSource(name: string): Service | undefined {
    return this.#state.services.get(serviceKey(this.#request.from, name));
  }

  #isAbandoned(name: string): boolean {
    const source = this.#findSource(name);
    return source !== undefined && isLeftOut(this.#state, source);
  }
}

/** @throws ApiError `conflict` unless the services of a project run one finished release. */
export function checkPromotable(state: ClusterState, namespace: string): void {
  const problem = describeUnsettled(state, namespace);
  if (problem === undefined) return;
  const message = `Cannot promote ${namespace}: ${problem} See: skein history -n ${namespace}`;
  throw new ApiError("conflict", message);
}

function describeUnsettled(state: ClusterState, namespace: string): string | undefined {
  const history = releasesOf(state, namespace);
  const remedy = "Deploy it again or roll it back, or promote single services.";
  for (const release of history.filter(isOpen)) {
    // A later deploy has replaced the failed version.
    const unfinished = release.members.some(
      ({ name, isDone }) =>
        !isDone && findMembership(state, serviceKey(namespace, name))?.release === release,
    );
    if (!unfinished) continue;
    return release.outcome === "active"
      ? `its release ${release.number} has not finished. Promote it when that has succeeded.`
      : `${release.failedService} has failed in its release ${release.number}. ${remedy}`;
  }
  const paused = listProjectServices(state, namespace).find(({ rollout }) => rollout === "paused");
  if (paused !== undefined) return `the rollout of ${paused.spec.name} is paused. ${remedy}`;
  const newest = history.at(-1);
  const apart = newest ? listServicesApart(state, namespace, newest) : [];
  if (apart.length === 0) return undefined;
  return `after its release ${newest?.number}, its services run different releases (exception: ${apart.join(", ")}). ${remedy}`;
}

/** The members that are not on the same side of a release as the others. */
function listServicesApart(state: ClusterState, namespace: string, release: Release): string[] {
  const stayed: string[] = [];
  const wentBack: string[] = [];
  for (const member of release.members) {
    const service = state.services.get(serviceKey(namespace, member.name));
    if (release.cause === "rollback" && member.exception === "database") {
      if (service && isAtRelease(service, member)) return [member.name];
    } else if (service && isUpdate(member)) {
      (isAtRelease(service, member) ? stayed : wentBack).push(member.name);
    }
  }
  if (release.outcome === "rolled_back") return stayed;
  return stayed.length > 0 ? wentBack : [];
}
