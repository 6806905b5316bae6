import { type AutoscaleSpec, containersOf, type TaskTemplate } from "../../model/spec/index.ts";
import { awakeWithin } from "../../model/state/index.ts";

/** Of all replicas together: unlike a share for each, it stays true when their number changes. */
export type Load = {
  /** Requests and connections at a time. */
  readonly concurrency: number;
  readonly cpuMillis: number;
};

export type Policy = AutoscaleSpec & {
  /** What `cpuPercent` is a share of. */
  readonly cpuBaseMillis: number;
};

/** Replicas take so much over their target before there are more: load at the edge moves nothing. */
const tolerance = 1.1;
/** A mean of equal numbers may come out a hair above them. */
const roundingError = 1e-9;

export function policyOf(autoscale: AutoscaleSpec, template: TaskTemplate): Policy {
  const stated = containersOf(template)
    .filter(({ role }) => role !== "init")
    .map(
      ({ template: { reservations, limits } }) => reservations.cpuMillis ?? limits.cpuMillis ?? 0,
    );
  return { ...autoscale, cpuBaseMillis: stated.reduce((sum, each) => sum + each, 0) || 1_000 };
}

/** How many replicas a load keeps exactly at their target; a fraction, and without bounds. */
export function needOf({ concurrency, cpuPercent, cpuBaseMillis }: Policy, load: Load): number {
  return Math.max(
    concurrency === undefined ? 0 : load.concurrency / concurrency,
    cpuPercent === undefined ? 0 : load.cpuMillis / ((cpuBaseMillis * cpuPercent) / 100),
  );
}

export function isOverloaded(replicas: number, need: number): boolean {
  return need > replicas * tolerance;
}

export function enoughFor(policy: Policy, load: Load): number {
  return awakeWithin(policy, Math.ceil(needOf(policy, load) - roundingError));
}

/** Where a lasting load takes a service that is awake. */
export function replicasFor(policy: Policy, load: Load, present: number): number {
  const enough = enoughFor(policy, load);
  return enough < present || isOverloaded(present, needOf(policy, load)) ? enough : present;
}
