// Refuses an upgrade that would duplicate, displace or reset what Helm has already installed.

import { ApiError } from "../../../../api/contract/problem.ts";
import { nameOf } from "../../../../features/kubernetes/object.ts";
import { asObject, isObject } from "../../../../features/kubernetes/schema/json.ts";
import { findAutomation } from "../../../../model/state/automation/records.ts";
import { sameValue } from "../../../../model/state/index.ts";
import type { ChartOutput } from "../../render/rendered.ts";
import { hasApplied } from "../plan-release.ts";
import { type Release, releaseAnnotation } from "../release.ts";
import { historyOf, listRevisions, type Revision } from "../revisions.ts";
import { findLiveObject, type ReleaseSync } from "./release-sync.ts";

const maxListedValues = 10;

/** Two sources would undo each other's upgrades. */
export function checkSoleSource(sync: ReleaseSync, history: readonly Revision[]): void {
  const owner = findOwner(sync, history);
  if (owner === undefined || owner === sync.request.source.name) return;
  throw new ApiError(
    "conflict",
    `The release ${sync.name.release} belongs to the source ${owner}. Remove that source, or choose another name with --release.`,
  );
}

/** Checks a release that this source has not applied yet, even if an earlier source has. */
export async function checkFirstRevision(sync: ReleaseSync, next: Release): Promise<void> {
  const history = historyOf(sync.kubernetes.state.get(), sync.name);
  const last = history.at(-1);
  const deployed = history.findLast(({ status }) => status === "deployed");
  const isOwn =
    history.some(({ origin }) => origin) && hasApplied(sync.request.inventory, sync.name.release);
  // The values of a source's failed installation may be what has to be corrected.
  const isFailedInstall = last?.origin !== undefined && deployed === undefined;
  if (isOwn || isFailedInstall) return;
  if (last === undefined || last.status === "uninstalled") return await checkTwins(sync, next);
  checkAdoption(sync, await sync.store.read(deployed ?? last), next);
}

export async function checkOwners(sync: ReleaseSync, { objects }: ChartOutput): Promise<void> {
  const { kubernetes, name } = sync;
  for (const { object, place } of objects) {
    const live = await findLiveObject(sync, object);
    const release = live?.metadata?.annotations?.[releaseAnnotation] ?? name.release;
    if (release === name.release) continue;
    const history = historyOf(kubernetes.state.get(), { ...name, release });
    const last = history.at(-1);
    if (last === undefined || last.status === "uninstalled") continue;
    // Between two sources, `claimResources` decides: the other may have given the object up.
    const owner = findOwner(sync, history);
    if (owner !== undefined && owner !== sync.request.source.name) continue;
    throw new ApiError(
      "conflict",
      `${place}: ${object.kind}/${nameOf(object)} belongs to the release ${release}. Rename the object, or adopt that release with --release ${release}.`,
    );
  }
}

function findOwner({ kubernetes }: ReleaseSync, history: readonly Revision[]): string | undefined {
  const origin = history.findLast((revision) => revision.origin)?.origin;
  return origin && findAutomation(kubernetes.state.get(), "source", origin.name)?.name;
}

async function checkTwins(sync: ReleaseSync, next: Release): Promise<void> {
  const { kubernetes, name, chart, store, request } = sync;
  const revisions = listRevisions(kubernetes.state.get()).filter(
    ({ namespace }) => namespace === name.namespace,
  );
  for (const [release, history] of Map.groupBy(revisions, (revision) => revision.release)) {
    const last = history.at(-1);
    if (last === undefined || last.status === "uninstalled") continue;
    const owner = findOwner(sync, history);
    if (owner === request.source.name)
      throw new ApiError(
        "conflict",
        `This source runs the release ${release}. Helm cannot rename it, and ${name.release} would start without its data. Go back with --release ${release}, or uninstall it first.`,
      );
    if (!isSameChart(await store.read(last), next)) continue;
    const problem = `The chart ${next.chart.metadata.name} is already installed in ${name.namespace}, as the release ${release}.`;
    if (chart.release === undefined && owner === undefined)
      throw new ApiError(
        "conflict",
        `${problem} Adopt it with --release ${release}, or install a second one with --release ${name.release}.`,
      );
    sync.warn(`${problem} The release ${name.release} is a second one, with its own data.`);
  }
}

function checkAdoption({ name, chart }: ReleaseSync, current: Release, next: Release): void {
  const installed = current.chart.metadata.name;
  if (chart.release === undefined && !isSameChart(current, next))
    throw new ApiError(
      "conflict",
      `The release ${name.release} is of the chart ${installed}, not ${next.chart.metadata.name}. Choose another name with --release, or replace it with --release ${name.release}.`,
    );
  // A chart that wraps the installed one has its values under that name.
  const wraps = dependsOn(next, installed) && !dependsOn(current, installed);
  const { global, ...own } = current.config ?? {};
  const given = wraps ? { global, [installed]: own } : current.config;
  const lost = listLostValues(given, next.config, next.chart.values);
  if (lost.length === 0) return;
  throw new ApiError(
    "conflict",
    `The release ${name.release} has values that this source would reset: ${lost.slice(0, maxListedValues).join(", ")}. Copy them from \`helm get values\` into values.yaml. To change them, set them with --manifest or --values.`,
  );
}

/** The paths of the given values that are neither overridden nor equal to the defaults. */
function listLostValues(given: unknown, overrides: unknown, defaults: unknown): string[] {
  return Object.entries(asObject(given)).flatMap(([key, value]) => {
    const override = asObject(overrides)[key];
    const fallback = asObject(defaults)[key];
    if (value === undefined || override === null) return [];
    if (isObject(value))
      return listLostValues(value, override, fallback).map((path) => `${key}.${path}`);
    return override !== undefined || sameValue(value, fallback ?? null) ? [] : [key];
  });
}

/** A chart from a registry is deployed as the dependency of a wrapper. */
function isSameChart(installed: Release, next: Release): boolean {
  const { name } = installed.chart.metadata;
  return name === next.chart.metadata.name || dependsOn(next, name);
}

function dependsOn({ chart }: Release, name: string): boolean {
  return chart.metadata.dependencies?.some((dependency) => dependency.name === name) ?? false;
}
