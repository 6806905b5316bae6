import { homedir } from "node:os";
import { resolve } from "node:path";
import { messageOf } from "../../lib/index.ts";
import {
  type FileSpec,
  ingressValuesOf,
  mapValueUses,
  valueUsesOf,
} from "../../model/spec/index.ts";
import { maxValueBytes, type ValueUse, valueKey } from "../../model/spec/storage/value-spec.ts";
import { CliError } from "../session/cli-error.ts";
import { fittedToDaemon } from "../session/first-daemons.ts";
import type { Session } from "../session/session.ts";
import { readValueBytes } from "../session/value-bytes.ts";
import type { SubmissionOptions, SubmissionStep } from "./submission-step.ts";

type Declared = FileSpec & Pick<ValueUse, "kind">;

/**
 * Stages the configs and secrets that the services use, and writes their versions into these. They
 * take effect with the services, so that a service rolls once for all that has changed.
 */
export const storeValues: SubmissionStep = async (session, manifest, options) => {
  const { files, isDryRun } = options;
  const used = new Set(
    manifest.services.flatMap(({ template }) => valueUsesOf(template)).map(valueKey),
  );
  // No revision names a version of these, so there is nothing that they could wait for.
  const ofRoutes = new Set(manifest.services.flatMap(ingressValuesOf).map(valueKey));
  const declared = (["config", "secret"] as const)
    .flatMap((kind) => manifest[`${kind}s`].map((file) => ({ ...file, kind })))
    .filter((file) => used.has(valueKey(file)) || ofRoutes.has(valueKey(file)));
  // All are read before any is stored.
  const read = new Map<Declared, Buffer>();
  const problems: string[] = [];
  for (const file of declared) {
    await bytesOf(session, file, files).then(
      (bytes) => bytes && read.set(file, bytes),
      (error: unknown) => problems.push(messageOf(error)),
    );
  }
  if (problems.length > 0) throw new CliError("usage", problems.join("\n"));
  // One that is too old is refused by its version, not by a route that it lacks.
  if (read.size > 0) await fittedToDaemon(session, manifest.services);
  const own = new Set(manifest.services.map(({ namespace, name }) => `${namespace}/${name}`));
  const versions = new Map<string, number>();
  for (const [file, bytes] of read) {
    const { kind, name, labels = {}, isTemplate = false } = file;
    const isStaged = used.has(valueKey(file));
    const data = bytes.toString("base64");
    const put = (dryRun: boolean) =>
      session.client.call("putValue", {
        params: { kind, name },
        body: { data, labels, isTemplate, isStaged, goesWithUsers: true, dryRun },
        signal: session.signal,
      });
    const tried = options.keepsValuesInUse ? await put(true) : undefined;
    if (tried?.before?.usedBy.length) {
      versions.set(valueKey(file), tried.before.version);
      if (tried.version !== tried.before.version)
        session.note(
          `notice: the ${valueKey(file)} is taken as it is deployed, not as it is here\n`,
        );
      continue;
    }
    const { version, before } = await put(isDryRun);
    versions.set(valueKey(file), version);
    // No service changes for it, so nothing else would tell.
    if (!isStaged && before !== undefined && version !== before.version) {
      const what = `${valueKey(file)} of a certificate ${isDryRun ? "would be" : "is"} replaced`;
      session.note(`notice: the ${what}; no service changes for that\n`);
    }
    const others = before?.usedBy.filter((service) => !own.has(service)) ?? [];
    if (!isStaged || version === before?.version || others.length === 0) continue;
    session.note(`notice: the ${valueKey(file)} changes, which rolls ${others.join(", ")} too\n`);
  }
  const withVersion = (use: ValueUse) => {
    const version = versions.get(valueKey(use));
    return version === undefined ? use : { ...use, version };
  };
  return {
    ...manifest,
    services: manifest.services.map((spec) => mapValueUses(spec, withVersion)),
  };
};

/** Undefined for what the cluster has. */
async function bytesOf(
  session: Session,
  { kind, key, source }: Declared,
  { environment, projectPath = "" }: SubmissionOptions["files"],
): Promise<Buffer | undefined> {
  const what = `the ${kind} \`${key}\``;
  switch (source.kind) {
    case "external":
      return undefined;
    case "content":
      return Buffer.from(source.text);
    case "environment": {
      const text = source.read?.() ?? environment[source.variable];
      if (typeof text === "string") return Buffer.from(text);
      const why = `the variable ${source.variable} is not set. Set it here, or in .env`;
      throw new CliError("usage", `Cannot read ${what}: ${why}`);
    }
    case "file": {
      const written = source.path.replace(
        /^~(?=\/)/,
        () => session.environment["HOME"] ?? homedir(),
      );
      const path = resolve(session.workingDirectory, projectPath, written);
      return await readValueBytes(session, path, { what, maxBytes: maxValueBytes[kind] });
    }
  }
}
