// Resolves a chart's dependencies from the commit alone, without the network.

import { mkdirSync, symlinkSync } from "node:fs";
import { join, relative } from "node:path";
import type { JsonObject } from "../../../../features/kubernetes/schema/json.ts";
import { joinPath, withPlace } from "../../render/io/checkout.ts";
import type { RenderContext } from "../../render/io/render-context.ts";
import { readMapping } from "../../render/io/render-objects.ts";
import { type RenderError, renderFailure } from "../../render/rendered.ts";
import { maxRemoteCharts, type RemoteChart } from "../remote-chart.ts";
import { listDependencies, readLockedVersions } from "./chart-lock.ts";
import { checkWrapperValues } from "./wrapper-values.ts";

const exactVersion = /^v?\d+\.\d+\.\d+(?:-[\w.-]+)?(?:\+[\w.-]+)?$/;
const repositoryUrl = /^(?:https?|oci):\/\/[\w.:[\]-]+(?:\/[^\s?#]*)?$/;

/**
 * Links `file://` dependencies into `charts/`. Returns the directories of the source's chart and of
 * those dependencies, and the charts that remain to be downloaded.
 */
export async function resolveDependencies(context: RenderContext) {
  const charts = new Set([context.checkout.resolve(context.directory)]);
  const remote: RemoteChart[] = [];
  for (const chart of charts) {
    const found = await resolveChart(context, chart);
    for (const path of found.local) charts.add(path);
    remote.push(...found.remote);
  }
  if (remote.length > maxRemoteCharts)
    throw invalid(
      context.directory,
      `its ${remote.length} remote charts exceed the limit of ${maxRemoteCharts}. Split the source.`,
    );
  if (remote.length > 0) await checkWrapperValues(context);
  return { charts: [...charts], remote };
}

async function resolveChart(context: RenderContext, chart: string) {
  const { checkout } = context;
  const file = join(chart, "Chart.yaml");
  const declared = listDependencies(await readMapping(context, file, ["dependencies"]));
  const folder = checkout.resolve(join(chart, "charts"));
  const vendored = checkout
    .list(folder)
    .map((path) => path.replace(/(?:\/.*|-v?\d+\.\d.*\.tgz)$/, ""));
  const local = new Set<string>();
  /** By target, since several aliases may share one archive. */
  const remote = new Map<string, RemoteChart>();
  for (const dependency of declared) {
    const name = String(dependency["name"] ?? "");
    const address = String(dependency["repository"] ?? "");
    if (address === "" || vendored.includes(name)) continue;
    const path = /^file:\/\/(.*)/.exec(address)?.[1];
    if (path !== undefined) {
      local.add(withPlace(file, () => checkout.resolve(joinPath(chart, path))));
      continue;
    }
    checkReference(file, name, address);
    const version = await pinVersion(context, chart, declared, dependency);
    const repository = address.replace(/\/+$/, "");
    const target = join(checkout.root, folder, `${name}-${version}.tgz`);
    if ((remote.get(target)?.repository ?? repository) !== repository)
      throw invalid(file, `${name} ${version} comes from two repositories. Choose one.`);
    remote.set(target, { repository, name, version, target });
  }
  linkCharts(checkout.root, folder, [...local]);
  return { local, remote: remote.values() };
}

function checkReference(file: string, name: string, repository: string): void {
  if (!/^[a-z\d][\w.-]*$/i.test(name))
    throw invalid(
      file,
      `"${name}" is not the name of a chart. Write any path as part of its repository.`,
    );
  // The URL is not quoted, since it may contain a password.
  if (!repositoryUrl.test(repository) || !URL.canParse(repository))
    throw invalid(
      file,
      `the repository of ${name} is not supported. Write its https:// or oci:// URL, without a login or query.`,
    );
}

/** A commit must mean the same chart on every leader, so a range is never resolved here. */
async function pinVersion(
  context: RenderContext,
  chart: string,
  declared: readonly JsonObject[],
  dependency: JsonObject,
): Promise<string> {
  const { name, version = "" } = dependency;
  if (exactVersion.test(String(version))) return String(version);
  const lock = context.checkout.findFile(chart, ["Chart.lock"]);
  const versions =
    lock === undefined
      ? undefined
      : readLockedVersions(declared, await readMapping(context, lock, ["dependencies"]));
  const locked = versions?.[declared.indexOf(dependency)] ?? "";
  if (/^v?\d+\.\d[\w.+-]*$/.test(locked)) return locked;
  throw invalid(
    join(chart, "Chart.yaml"),
    `the version "${version}" of ${name} is not exact, and Chart.lock is ${lock ? "out of date" : "missing"}. Write a version such as 1.2.3, or run \`helm dependency update\` and commit Chart.lock.`,
  );
}

function linkCharts(root: string, folder: string, paths: readonly string[]): void {
  for (const [index, path] of paths.entries()) {
    mkdirSync(join(root, folder), { recursive: true });
    symlinkSync(
      relative(`/${folder}`, `/${path}`),
      join(root, folder, `skein-dependency-${index}`),
    );
  }
}

function invalid(place: string, problem: string): RenderError {
  return renderFailure(`${place}: ${problem}`);
}
