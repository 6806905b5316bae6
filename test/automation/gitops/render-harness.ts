// Renders commits of a real Git server.

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { Test } from "tap";
import { deliveryToolsPath } from "../../../scripts/delivery-tools.ts";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { createChartDownloader } from "../../../src/automation/gitops/charts/io/download-charts.ts";
import {
  type ClusterAgeKeys,
  generateAgeKey,
} from "../../../src/automation/gitops/render/io/age-key.ts";
import { renderCommit } from "../../../src/automation/gitops/render/io/render-commit.ts";
import type {
  Rendered,
  RenderedChart,
  RenderedObjects,
  RenderSettings,
} from "../../../src/automation/gitops/render/rendered.ts";
import { codeOf, messageOf } from "../../../src/lib/index.ts";
import { type Files, startGitServer } from "./git-server.ts";
import { SyncedCluster } from "./sync/synced-cluster.ts";

process.env["PATH"] = deliveryToolsPath;

export const { signal } = new AbortController();

export function needs(...programs: string[]) {
  const missing = programs.filter((name) => !isInstalled(name));
  return { skip: missing.length > 0 && `needs ${missing.join(", ")}`, timeout: 180_000 };
}

/** Returns the code and message of a rejection. */
export function failureOf(work: Promise<unknown>): Promise<string> {
  return work.then(
    () => "no error",
    (error: unknown) => `${codeOf(error)}: ${messageOf(error)}`,
  );
}

/** What Helm renders of a chart in a diff against an empty cluster. */
async function previewChart(chart: Extract<Rendered, RenderedChart>) {
  await using shop = await SyncedCluster.start();
  let objects: RenderedObjects["objects"] = [];
  const warnings = [...chart.warnings];
  const readOutput: RenderedChart["readOutput"] = async (text) => {
    const output = await chart.readOutput(text);
    objects = output.objects.map((object) => ({ ...object, digest: chart.digest }));
    warnings.push(...output.warnings);
    return output;
  };
  await shop.sync([], { rendered: { ...chart, readOutput }, isDryRun: true });
  return { objects, warnings };
}

export async function startRendering(t: Test) {
  const server = await startGitServer();
  t.teardown(() => server[Symbol.asyncDispose]());
  const repository = await server.createRepository("shop");
  const ageKey = generateAgeKey();
  const directory = join(server.root, "checkouts");
  const downloadCharts = createChartDownloader({
    hosts: [],
    namespace: "shop",
    cacheDirectory: join(server.root, "charts"),
    openLogins: async () => [],
  });
  /** Commits the changes, and renders `app`. */
  const open = async (
    files: Files,
    given: Partial<RenderSettings> = {},
    keys: ClusterAgeKeys = { ageKey },
  ) => {
    const commit = await repository.commit(files);
    const settings = { namespace: "shop", path: "app", allowsBuilds: true, ...given };
    return await renderCommit(
      { remote: repository.https, commit, settings, ...keys, directory, downloadCharts },
      { signal },
    );
  };
  /** Writes a file beside the checkouts, which is `../../../NAME` from the repository's root. */
  const writeOutside = (name: string, content: string | Uint8Array) => {
    writeFileSync(join(server.root, name), content);
    return join(server.root, name);
  };
  return {
    server,
    repository,
    ageKey,
    directory,
    open,
    writeOutside,
    async render(...args: Parameters<typeof open>) {
      await using rendered = await open(...args);
      const preview = rendered.format === "chart" ? await previewChart(rendered) : undefined;
      const all = { services: [], objects: [], ...rendered, ...preview };
      return { ...all, digests: [...all.services, ...all.objects].map(({ digest }) => digest) };
    },
    encrypt: (
      recipient: string | undefined,
      name: string,
      content: string | Uint8Array,
      ...flags: string[]
    ) =>
      execFileSync(
        "sops",
        ["--encrypt", `--age=${recipient}`, ...flags, writeOutside(basename(name), content)],
        { encoding: "utf8" },
      ),
  };
}
