// Parses a Compose project from a checkout.

import { isUtf8 } from "node:buffer";
import { basename, dirname } from "node:path";
import { formatProblem } from "../../../../compose/load/diagnostics.ts";
import { readDotEnvFiles } from "../../../../compose/load/dot-env.ts";
import { defaultFiles, defaultOverrides } from "../../../../compose/load/file-kinds.ts";
import type { ReadFile } from "../../../../compose/load/referenced-file.ts";
import { maxFileLength } from "../../../../compose/load/yaml-tree.ts";
import { type ParseManifestOptions, parseManifest } from "../../../../compose/parse-manifest.ts";
import { messageOf } from "../../../../lib/index.ts";
import type { ManifestProblem } from "../../../../model/spec/index.ts";
import { RenderError } from "../rendered.ts";
import { joinPath } from "./checkout.ts";
import type { RenderContext } from "./render-context.ts";

export async function loadCompose(context: RenderContext) {
  const { checkout, decryptor, settings, warn } = context;
  const environment = await readVariables(context);
  const names = selectFiles(context, environment["COMPOSE_FILE"]);
  const texts = [];
  for (const name of names)
    texts.push({ name, text: decode(name, await decryptor.read(name, context)) });
  const encrypted = new Set<string>();
  const files = {
    files: texts,
    environment,
    projectName: settings.namespace,
    // Without links, so that `..` means the same to the checks and to the deploy steps.
    projectPath: checkout.resolve(dirname(names[0] ?? ".")),
    profiles: settings.profiles?.length
      ? settings.profiles
      : (environment["COMPOSE_PROFILES"]?.match(/[^,\s]+/g) ?? []),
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

/** The source's variables over those of `.env`. The daemon's environment has no part in them. */
async function readVariables(context: RenderContext): Promise<Readonly<Record<string, string>>> {
  const { checkout, decryptor, directory, files, settings } = context;
  const given = { PWD: ".", ...settings.variables };
  const name = checkout.findFile(files[0] ? dirname(files[0]) : directory, [".env"]);
  if (name === undefined) return given;
  const read = readDotEnvFiles(
    [{ name, text: decode(name, await decryptor.read(name, context)) }],
    given,
  );
  if (read.kind === "invalid") throw invalid(read.problems);
  for (const notice of read.notices) context.warn(formatProblem(notice));
  return { ...read.values, ...given };
}

function selectFiles(
  { checkout, directory, files }: RenderContext,
  composeFile: string | undefined,
): readonly string[] {
  if (files.length > 0) return files;
  return (
    composeFile?.match(/[^:]+/g)?.map((name) => joinPath(directory, name)) ??
    [defaultFiles, defaultOverrides].flatMap((names) => checkout.findFile(directory, names) ?? [])
  );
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
  if (bytes.length <= maxFileLength && isUtf8(bytes)) return bytes.toString();
  throw new RenderError(
    "render_failed",
    `${name} is not UTF-8 text of at most 1 MiB. Convert or split it.`,
  );
}

function invalid(problems: readonly ManifestProblem[]): RenderError {
  return new RenderError("render_failed", problems.map(formatProblem).join("\n"));
}
