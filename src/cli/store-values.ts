import { homedir } from "node:os";
import { resolve } from "node:path";
import { messageOf } from "../kernel/index.ts";
import { type FileSpec, mapValueUses, valueUsesOf } from "../spec/index.ts";
import { maxValueBytes, type ValueUse } from "../spec/value-spec.ts";
import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";
import type { SubmissionOptions, SubmissionStep } from "./submission-step.ts";
import { readValueBytes } from "./value-bytes.ts";

type Declared = FileSpec & Pick<ValueUse, "kind">;

/**
 * Stages the configs and secrets that the services use, and writes their versions into these. They
 * take effect with the services, so that a service rolls once for all that has changed.
 */
export const storeValues: SubmissionStep = async (session, manifest, { files, isDryRun }) => {
  const keyOf = ({ kind, name }: Declared | ValueUse) => `${kind} ${name}`;
  const used = new Set(
    manifest.services.flatMap(({ template }) => valueUsesOf(template)).map(keyOf),
  );
  const declared = (["config", "secret"] as const)
    .flatMap((kind) => manifest[`${kind}s`].map((file) => ({ ...file, kind })))
    .filter((file) => used.has(keyOf(file)));
  // All are read before any is stored.
  const read = await Promise.allSettled(declared.map((file) => bytesOf(session, file, files)));
  const problems = read.flatMap((each) =>
    each.status === "rejected" ? messageOf(each.reason) : [],
  );
  if (problems.length > 0) throw new CliError("usage", problems.join("\n"));
  const versions = new Map<string, number>();
  for (const [place, file] of declared.entries()) {
    const { kind, name, labels = {}, isTemplate = false } = file;
    const bytes = read[place];
    if (bytes?.status !== "fulfilled" || bytes.value === undefined) continue;
    const data = bytes.value.toString("base64");
    const { version } = await session.client.call("putValue", {
      params: { kind, name },
      body: { data, labels, isTemplate, isStaged: true, goesWithUsers: true, dryRun: isDryRun },
      signal: session.signal,
    });
    versions.set(keyOf(file), version);
  }
  const withVersion = (use: ValueUse) => {
    const version = versions.get(keyOf(use));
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
      const text = environment[source.variable];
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
