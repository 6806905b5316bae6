// Detects the format of a source's path, and renders it.

import { basename, dirname } from "node:path";
import {
  defaultFiles,
  isKubernetesManifest,
  kustomizationNames,
} from "../../../../compose/load/file-kinds.ts";
import type { ManifestObject } from "../../../../features/kubernetes/client/manifests.ts";
import { nameOf } from "../../../../features/kubernetes/object.ts";
import { decodeFile } from "../decode-file.ts";
import {
  type RenderedChart,
  type RenderedCompose,
  type RenderedObjects,
  renderFailure,
} from "../rendered.ts";
import { checkPlaintext } from "./check-plaintext.ts";
import { joinPath } from "./checkout.ts";
import { renderChart } from "./render-chart.ts";
import type { RenderContext } from "./render-context.ts";
import { listManifests, renderKustomization, renderManifests } from "./render-objects.ts";
import { warnOfUnusedInputs } from "./unused-inputs.ts";

export async function renderPath(
  base: Omit<RenderContext, "directory" | "files">,
): Promise<RenderedCompose | RenderedObjects | RenderedChart> {
  const context = { ...base, ...locateFiles(base) };
  const { checkout, directory, files } = context;
  const withDigests = (objects: readonly ManifestObject[]) =>
    objects.map((each) => ({ ...each, digest: context.digest(each.object) }));
  const kustomization = checkout.findFile(directory, kustomizationNames);
  const chart = checkout.findFile(directory, ["Chart.yaml"]);
  // A path that names a file settles it, where a directory has several formats.
  const named =
    checkout.kindOf(base.settings.path) === "file" ? joinPath(".", base.settings.path) : undefined;
  const main =
    named ??
    (files[0]
      ? (chart ?? files[0])
      : (checkout.findFile(directory, defaultFiles) ?? kustomization ?? chart));
  const format = detectFormat(context, main, { chart, kustomization });
  warnOfUnusedInputs(context, format);
  if (format === "Helm") return withChecks(context, await renderChart(context));
  if (main && format === "Kustomize")
    return checkObjects(
      context,
      "kustomize",
      withDigests(await renderKustomization(context, main)),
    );
  if (main === undefined) refuseNestedProjects(context);
  if (format === "manifests")
    return checkObjects(context, "manifests", withDigests(await renderManifests(context)));
  const { renderCompose } = await import("./render-compose.ts");
  return await renderCompose(context);
}

function detectFormat(
  { checkout }: RenderContext,
  main: string | undefined,
  found: Readonly<Record<"chart" | "kustomization", string | undefined>>,
) {
  if (main === undefined) return "manifests";
  if (main === found.chart) return "Helm";
  if (main === found.kustomization) return "Kustomize";
  return isKubernetesManifest({ text: decodeFile(main, checkout.read(main)) })
    ? "manifests"
    : "Compose";
}

/** These files would fail as manifests. The usual cause is a path that was left out. */
function refuseNestedProjects(context: RenderContext): void {
  const { checkout } = context;
  const nested = listManifests(context).find((file) =>
    defaultFiles.includes(basename(file))
      ? !isKubernetesManifest({ text: decodeFile(file, checkout.read(file)) })
      : ["Chart.yaml", ...kustomizationNames].includes(basename(file)),
  );
  if (nested === undefined) return;
  throw renderFailure(
    `${nested} is in a subfolder of the source's path, where only plain manifests are read. Choose the folder to deploy, as with: --path ${dirname(nested)}`,
  );
}

function locateFiles({ checkout, settings }: Pick<RenderContext, "checkout" | "settings">) {
  const path = joinPath(".", settings.path);
  const kind = checkout.kindOf(path);
  if (kind === undefined)
    throw renderFailure(
      `The path ${path} does not exist in this commit. Restore it, or change the source's path.`,
    );
  const directory = kind === "file" ? dirname(path) : path;
  const files = (settings.files ?? []).map((name) => joinPath(directory, name));
  const isInput = kind === "file" && basename(path) !== "Chart.yaml";
  return { directory, files: isInput ? [path, ...files] : files };
}

function withChecks(context: RenderContext, chart: RenderedChart): RenderedChart {
  return {
    ...chart,
    async readOutput(text) {
      const output = await chart.readOutput(text);
      // The warnings of the render were already returned.
      const warnings = [...output.warnings];
      const check = (objects: readonly ManifestObject[]) =>
        checkObjects(
          { ...context, warn: (warning) => warnings.push(warning) },
          "helm",
          objects.map((object) => ({ ...object, digest: chart.digest })),
        );
      check(output.objects);
      if (output.hooks.length > 0) check(output.hooks);
      return { ...output, warnings };
    },
  };
}

function checkObjects(
  context: RenderContext,
  format: RenderedObjects["format"],
  objects: RenderedObjects["objects"],
): RenderedObjects {
  if (objects.length === 0)
    throw renderFailure(
      `The path ${context.directory} renders nothing. It needs a Compose file, or a kustomization, chart or manifests with at least one object.`,
    );
  const encrypted = objects.find(({ object }) =>
    JSON.stringify(object).includes('"ENC[AES256_GCM,'),
  );
  if (encrypted !== undefined)
    throw renderFailure(
      `${encrypted.place}: a value is still encrypted. Keep the \`sops\` section of its file. In a chart, encrypt only values files.`,
    );
  for (const { object, place } of objects)
    if (object.kind !== "Secret")
      checkPlaintext(context, `${place}: ${object.kind}/${nameOf(object)}`, object);
  return { format, objects };
}
