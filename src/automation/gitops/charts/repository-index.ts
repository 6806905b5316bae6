// Finds one version of a chart in the index.yaml of a Helm repository.

import { z } from "zod";
import { parseBoundedYaml } from "../../../compose/load/yaml-limits.ts";
import type { RemoteChart } from "./remote-chart.ts";

const entrySchema = z.object({
  version: z.string(),
  urls: z.tuple([z.string()], z.string()),
  digest: z.string().optional(),
});
const indexSchema = z.object({ entries: z.record(z.string(), z.unknown()) });

type ChartVersion = Pick<RemoteChart, "name" | "version">;

/** Public indexes have tens of megabytes. Parsing one whole would block the leader for many seconds. */
const maxParsedLength = 256 * 1024;
const maxVersions = 100_000;

/** Like Helm, prefers the same spelling, and otherwise ignores a leading `v` and build metadata. */
export function findIndexEntry(index: string, chart: ChartVersion) {
  const entries = listCandidates(index, chart).flatMap(
    (item) => entrySchema.safeParse(item).data ?? [],
  );
  return (
    entries.find(({ version }) => version === chart.version) ??
    entries.find(({ version }) => bareVersion(version) === bareVersion(chart.version))
  );
}

export function bareVersion(version: string): string {
  return version.replace(/^v|\+.*/g, "");
}

function listCandidates(index: string, chart: ChartVersion): readonly unknown[] {
  try {
    const isJson = /^\s*\{\s*"/.test(index);
    if (!isJson && index.length > maxParsedLength)
      return [parseYaml(extractItems(index, chart))].flat();
    const { entries } = indexSchema.parse(isJson ? JSON.parse(index) : parseYaml(index));
    return [entries[chart.name]].flat();
  } catch (cause) {
    throw new Error("its index.yaml is not a Helm index. Check the repository's URL.", { cause });
  }
}

/** Cuts the items of one version out of block-style YAML, by their indentation. */
function extractItems(index: string, { name, version }: ChartVersion): string {
  const indent = /^entries:\r?\n( +)/m.exec(index)?.[1];
  if (indent === undefined) throw new Error("it has no entries");
  const heading = new RegExp(`^${indent}["']?${RegExp.escape(name)}["']?:\\r?\\n`, "m");
  const [, rest = ""] = index.split(heading, 2);
  const [list = ""] = rest.split(new RegExp(`^(?:${indent})?[^\\s#-]`, "m"), 1);
  const itemIndent = /^ */.exec(list)?.[0];
  const versionLine = new RegExp(
    `^${itemIndent}[ -] version: ["']?v?${RegExp.escape(bareVersion(version))}(?![\\w.-])`,
    "m",
  );
  const items = list.split(new RegExp(`^(?=${itemIndent}- )`, "m"), maxVersions);
  const text = items.filter((item) => versionLine.test(item)).join("");
  if (text.length > maxParsedLength) throw new Error("the entry is too long");
  return text;
}

/** All scalars stay strings, so that a version such as 1.10 keeps its spelling. */
function parseYaml(text: string): unknown {
  return parseBoundedYaml(text, { schema: "failsafe" });
}
