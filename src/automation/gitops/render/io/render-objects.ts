// Renders plain manifests and kustomizations.

import { join } from "node:path";
import { kustomizationNames, selectDocuments } from "../../../../compose/load/file-kinds.ts";
import {
  errorAt,
  readDocuments,
  readValidDocuments,
} from "../../../../features/kubernetes/client/documents.ts";
import {
  type ManifestObject,
  readObjects,
} from "../../../../features/kubernetes/client/manifests.ts";
import {
  refuseMergedObjects,
  refuseRepeatedLists,
  warnOfRepeatedKeys,
} from "../../../../features/kubernetes/client/repeated-keys.ts";
import {
  asObject,
  isObject,
  type JsonObject,
} from "../../../../features/kubernetes/schema/json.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { decodeFile } from "../decode-file.ts";
import { maxOutputBytes } from "../limits.ts";
import { RenderError, renderFailure } from "../rendered.ts";
import { joinPath, withPlace } from "./checkout.ts";
import type { RenderContext } from "./render-context.ts";
import { runSandboxed, sandboxRoot } from "./sandbox.ts";

/** The keys of a kustomization that add objects. Kustomize ignores all but the last of a repeat. */
const objectLists = [
  "resources",
  "bases",
  "components",
  "generators",
  "configMapGenerator",
  "secretGenerator",
];

/** A YAML file that is no manifest is an error. If it were skipped, a typo would prune its objects. */
export async function renderManifests(context: RenderContext): Promise<readonly ManifestObject[]> {
  const { decryptor, files } = context;
  const texts = [];
  let size = 0;
  for (const name of files.length > 0 ? files : listManifests(context)) {
    const bytes = await decryptor.read(name, context);
    const text = decodeFile(name, bytes);
    if (/^\s*#\s*\+argocd:skip-file-rendering/m.test(text)) continue;
    if (
      name.endsWith(".json") &&
      !/"(?:apiVersion|kind)"/.test(text) &&
      /[}\]]$/.test(text.trimEnd())
    )
      continue;
    size += bytes.length;
    if (size > maxOutputBytes)
      throw new RenderError(
        "too_large",
        `${name}: the manifests exceed the limit of ${formatBytes(maxOutputBytes)}. Split the source.`,
      );
    texts.push({ name, text });
  }
  return readObjects(texts, context.warn);
}

export function listManifests({ checkout, directory, warn }: RenderContext): readonly string[] {
  const visible = checkout
    .listFiles(directory, (name) => !/(?:^|\/)\./.test(name))
    .map((name) => join(directory, name));
  return selectDocuments(visible, warn);
}

export async function renderKustomization(
  context: RenderContext,
  file: string,
): Promise<readonly ManifestObject[]> {
  await prepareReferences(context, context.directory, new Set());
  const command = [
    "kustomize",
    "build",
    // The sandbox is the restriction. As in Flux, files may be anywhere in the repository.
    "--load-restrictor=LoadRestrictionsNone",
    join(sandboxRoot, context.directory),
  ] as const;
  const output = await runSandboxed(command, {
    subject: file,
    checkout: context.checkout.root,
    files: listDecryptedFiles(context),
    signal: context.signal,
  });
  return readOutput(context, file, output.toString());
}

/**
 * Decrypts the files that a kustomization and its bases name. That has to precede the build, whose
 * changes would invalidate their MACs. Also checks the manifests among them, since Kustomize
 * reports a missing `---` without its file.
 */
async function prepareReferences(
  context: RenderContext,
  directory: string,
  seen: Set<string>,
): Promise<void> {
  const { checkout, decryptor } = context;
  const real = checkout.resolve(directory);
  const file = checkout.findFile(real, kustomizationNames);
  if (file === undefined || seen.has(file)) return;
  seen.add(file);
  const kustomization = await readMapping(context, file, objectLists);
  if (kustomization["helmCharts"])
    throw renderFailure(
      `${file}: \`helmCharts\` is not supported. Commit the chart, and use it as the source's path.`,
    );
  const { manifests, others } = listReferences(kustomization);
  for (const reference of [...manifests, ...others]) {
    if (/^(?:[\w+:]+:\/\/|[\w-]+@[\w.-]+:|github\.com\/)/.test(reference))
      throw renderFailure(
        `${file}: remote bases and files are not fetched. Commit them, as with: kustomize localize`,
      );
    const path = joinPath(real, reference);
    const kind = withPlace(file, () => checkout.kindOf(path));
    if (kind === "directory") await prepareReferences(context, path, seen);
    if (kind !== "file") continue;
    const content = await decryptor.read(path, context);
    if (!manifests.has(reference)) continue;
    for (const document of readValidDocuments({ name: path, text: decodeFile(path, content) })) {
      refuseMergedObjects(document);
      warnOfRepeatedKeys(document, context.warn);
    }
  }
}

function listReferences(kustomization: JsonObject) {
  const pick = (from: readonly unknown[], ...keys: string[]): readonly unknown[] =>
    from.filter(isObject).flatMap((each) => keys.flatMap((key) => each[key] ?? []));
  const top = (...keys: string[]) => pick([kustomization], ...keys);
  const generators = top("secretGenerator", "configMapGenerator");
  const paths = (entries: readonly unknown[]) =>
    new Set(
      entries.flatMap((entry) => (typeof entry === "string" && !entry.includes("\n") ? entry : [])),
    );
  return {
    manifests: paths([
      ...top("resources", "bases", "components", "patchesStrategicMerge"),
      ...pick(top("patches", "patchesJson6902"), "path"),
    ]),
    others: paths([
      ...pick(generators, "env", "envs"),
      ...pick(generators, "files").map((entry) => String(entry).replace(/^[^=]*=/, "")),
    ]),
  };
}

/** Reads a file that lists what to render under the keys `lists`. */
export async function readMapping(
  context: RenderContext,
  name: string,
  lists: readonly string[],
): Promise<JsonObject> {
  const text = decodeFile(name, await context.decryptor.read(name, context));
  const [document, second] = readDocuments({ name, text }).filter(({ value }) => value !== null);
  if (document === undefined) return {};
  if (second)
    throw errorAt(
      second,
      second.firstLine,
      "only one document of this file is used. Merge the two.",
    );
  refuseRepeatedLists(document, lists);
  warnOfRepeatedKeys(document, context.warn);
  return asObject(document.value);
}

/** The files that cover the encrypted ones in the sandbox. */
export function listDecryptedFiles({ decryptor }: RenderContext): Map<string, string | Buffer> {
  return new Map(
    [...decryptor.plaintexts].map(([path, plain]) => [join(sandboxRoot, path), plain]),
  );
}

/** Reads a program's output, whose line numbers are not those of `file`. */
export function readOutput(
  { warn }: RenderContext,
  file: string,
  text: string,
): readonly ManifestObject[] {
  return readObjects([{ name: `the output of ${file}`, text }], warn).map(({ object }) => ({
    object,
    place: file,
  }));
}
