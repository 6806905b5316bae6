// Parses a Compose project from a checkout.

import { basename, dirname } from "node:path";
import {
  isSwitchOn,
  readList,
  reportIgnoredSettings,
} from "../../../../compose/load/compose-settings.ts";
import { formatProblem } from "../../../../compose/load/diagnostics.ts";
import { defaultFiles, defaultOverrides } from "../../../../compose/load/file-kinds.ts";
import { resolveProjectVariables } from "../../../../compose/load/project-variables.ts";
import type { ReadFile } from "../../../../compose/load/referenced-file.ts";
import { maxFileLength } from "../../../../compose/load/yaml-tree.ts";
import { type ParseManifestOptions, parseManifest } from "../../../../compose/parse-manifest.ts";
import { messageOf } from "../../../../lib/index.ts";
import type { ManifestProblem } from "../../../../model/spec/index.ts";
import { decodeFile } from "../decode-file.ts";
import { type RenderError, renderFailure } from "../rendered.ts";
import type { RenderContext } from "./render-context.ts";

export async function loadCompose(context: RenderContext) {
  const { checkout, decryptor, settings, warn } = context;
  const variables = await readVariables(context);
  const environment = variables.values;
  const names = variables.files ?? findDefaultFiles(context);
  const texts = await readFiles(context, names);
  for (const notice of reportIgnoredSettings({ ...variables, files: texts })) warn(notice);
  warnOfOverriddenSettings(context, environment);
  const encrypted = new Set<string>();
  const files = {
    files: texts,
    environment,
    projectName: settings.namespace,
    // Without links, so that `..` means the same to the checks and to the deploy steps.
    projectPath: checkout.resolve(dirname(names[0] ?? ".")),
    profiles: settings.profiles?.length
      ? settings.profiles
      : readList(environment, "COMPOSE_PROFILES"),
    readFile: createReader(context, encrypted),
    listFiles: (path) =>
      !path.startsWith("/") && checkout.kindOf(path) === "directory"
        ? checkout.list(path)
        : undefined,
  } satisfies ParseManifestOptions;
  // The parser is synchronous, so it runs again when the files that it asked for are decrypted.
  let parsed = parseManifest(files);
  while (encrypted.size > 0) {
    for (const path of encrypted) await decryptor.read(path, context);
    encrypted.clear();
    parsed = parseManifest(files);
  }
  if (parsed.kind === "invalid") throw invalid(parsed.problems);
  for (const notice of parsed.notices) warn(formatProblem(notice));
  return { manifest: parsed.manifest, files };
}

/** The source's variables over those of the env files. The daemon's environment has no part. */
async function readVariables(context: RenderContext) {
  const { checkout, directory, files, settings } = context;
  const given = { PWD: ".", ...settings.variables };
  const resolved = await resolveProjectVariables({
    given,
    directory,
    files: files.length > 0 ? files : undefined,
    readFiles: (paths) => readFiles(context, paths),
    readDotEnv: (parent) => {
      const name = checkout.findFile(parent, [".env"]);
      return readFiles(context, name === undefined ? [] : [name]);
    },
  });
  if (resolved.kind === "invalid") throw invalid(resolved.problems);
  for (const notice of resolved.notices) context.warn(formatProblem(notice));
  return { ...resolved, given };
}

/** Reports the variables that work for commands, but that a source's own settings replace. */
function warnOfOverriddenSettings(
  { settings, warn }: RenderContext,
  variables: Readonly<Record<string, string>>,
): void {
  const projectName = variables["COMPOSE_PROJECT_NAME"];
  if (projectName && projectName !== settings.namespace)
    warn(`COMPOSE_PROJECT_NAME has no effect: the source deploys to ${settings.namespace}`);
  for (const name of ["COMPOSE_REMOVE_ORPHANS", "COMPOSE_IGNORE_ORPHANS"] as const) {
    if (isSwitchOn(variables, name))
      warn(`${name} has no effect: the source's settings decide what is pruned`);
  }
}

function findDefaultFiles({ checkout, directory }: RenderContext): readonly string[] {
  return [defaultFiles, defaultOverrides].flatMap(
    (names) => checkout.findFile(directory, names) ?? [],
  );
}

async function readFiles(context: RenderContext, names: readonly string[]) {
  return await Array.fromAsync(names, async (name) => ({
    name,
    text: decode(name, await context.decryptor.read(name, context)),
  }));
}

/** Adds the files that it cannot read yet to `encrypted`. */
function createReader({ checkout, decryptor }: RenderContext, encrypted: Set<string>): ReadFile {
  return (path) => {
    try {
      const kind = checkout.kindOf(path);
      if (kind === undefined || (kind === "directory" && basename(path) === ".env"))
        return undefined;
      const bytes = decryptor.peek(path);
      if (bytes !== undefined) return decode(path, bytes);
      encrypted.add(path);
      return { kind: "unreadable", reason: "it is encrypted" };
    } catch (error) {
      // The parser adds the position and its own hint.
      return { kind: "unreadable", reason: messageOf(error).replace(/\.$/, "") };
    }
  };
}

function decode(name: string, bytes: Buffer): string {
  if (bytes.length <= maxFileLength) return decodeFile(name, bytes);
  throw renderFailure(`${name} is larger than 1 MiB. Split it.`);
}

function invalid(problems: readonly ManifestProblem[]): RenderError {
  return renderFailure(problems.map(formatProblem).join("\n"));
}
