// The deploy step that reads and uploads a manifest's secrets and configs.

import { homedir } from "node:os";
import { resolve } from "node:path";
import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import type { RouteResponse } from "../../../api/contract/index.ts";
import type { ParseManifestOptions } from "../../../compose/parse-manifest.ts";
import { messageOf } from "../../../lib/index.ts";
import {
  backupSecretsOf,
  type FileSpec,
  type Manifest,
  mapValueMounts,
  type ServiceSpec,
  unmountedSecretsOf,
  valueMountsOf,
} from "../../../model/spec/index.ts";
import {
  maxValueBytes,
  storedValueKey,
  type ValueMount,
} from "../../../model/spec/storage/stored-value-spec.ts";
import { checkBackupSecrets } from "../check-backup-secrets.ts";
import { refuseBlankSecrets } from "./blank-secrets.ts";
import { createContentBudget } from "./content-budget.ts";
import { readSecretFile } from "./read-secret-file.ts";

export type StageSecretsOptions = {
  readonly files: ParseManifestOptions;
  readonly isDryRun: boolean;
  /** Leaves configs and secrets that are in use unchanged, since a change would start a rollout. */
  readonly keepsValuesInUse?: boolean | undefined;
  /** Also stores the value of a secret that has been rotated away. */
  readonly revertSecrets?: boolean | undefined;
  /** A dry run that is compared with what is deployed, and so may have stale inputs. */
  readonly onlyCompares?: boolean | undefined;
};

type PutResult = RouteResponse<"putValue">;
type Declared = FileSpec & Pick<ValueMount, "kind">;

type PlannedValues = {
  /** With the versions that the values would get. */
  readonly services: ServiceSpec[];
  /** Whether `store` would add a version, or make another one current. */
  readonly hasChanges: boolean;
  /** Stores the values, except in a dry run. */
  store(): Promise<StagedServices>;
};

/** The fields of `applyServices` with which the stored versions take effect. */
export type StagedServices = {
  readonly services: ServiceSpec[];
  /** The replaced secrets of certificates and backups, whose versions are in no spec. */
  readonly secrets?: { name: string; version: number }[];
};

/**
 * Reads and checks the configs and secrets that the services use. Stored ones take effect with the
 * services, so all changes cause a single rollout.
 */
export async function planValues(
  context: DeployContext,
  manifest: Manifest,
  options: StageSecretsOptions,
): Promise<PlannedValues> {
  const { files, isDryRun } = options;
  const used = new Set(
    manifest.services.flatMap(({ template }) => valueMountsOf(template)).map(storedValueKey),
  );
  const unmounted = new Set(manifest.services.flatMap(unmountedSecretsOf).map(storedValueKey));
  const declared = (["config", "secret"] as const)
    .flatMap((kind) => manifest[`${kind}s`].map((file) => ({ ...file, kind })))
    .filter((file) => used.has(storedValueKey(file)) || unmounted.has(storedValueKey(file)));
  // All are read before any is stored.
  const contents = await readContents(context, declared, files);
  const secrets = [...contents].filter(([{ kind }]) => kind === "secret");
  const byName = new Map(secrets.map(([{ name }, bytes]) => [name, bytes]));
  await checkBackupSecrets(context, manifest.services, byName);
  if (!options.keepsValuesInUse) {
    const drafts = [...contents].map(([file, bytes]) => ({
      ...file,
      bytes,
      source: describeSource(file),
    }));
    await refuseBlankSecrets(context, drafts);
  }
  const put = (file: Declared, bytes: Buffer, preview?: PutResult) => {
    const { kind, name, labels = {}, isTemplate = false } = file;
    // A new secret of a certificate or backup replaces nothing, and the review needs it.
    const isStaged = used.has(storedValueKey(file)) || Boolean(preview?.before?.version);
    const dryRun = preview === undefined;
    const data = bytes.toString("base64");
    return context.client.call("putValue", {
      params: { kind, name },
      body: { data, labels, isTemplate, isStaged, goesWithUsers: true, dryRun },
      signal: context.signal,
    });
  };
  const versions = new Map<string, number>();
  const writes: { file: Declared; bytes: Buffer; preview: PutResult }[] = [];
  for (const [file, bytes] of contents) {
    const preview = await put(file, bytes);
    const deployed = findDeployedVersion(context, file, preview, options);
    versions.set(storedValueKey(file), deployed ?? preview.version);
    if (deployed === undefined) writes.push({ file, bytes, preview });
  }
  return {
    services: withVersions(manifest, versions),
    hasChanges: writes.some(({ preview }) => preview.version !== preview.before?.version),
    async store() {
      const replaced: StagedServices["secrets"] = [];
      for (const { file, bytes, preview } of writes) {
        const result = isDryRun ? preview : await put(file, bytes, preview);
        versions.set(storedValueKey(file), result.version);
        if (result.before === undefined || result.version === result.before.version) continue;
        if (used.has(storedValueKey(file))) {
          noteOtherUsers(context, manifest, file, result.before.usedBy);
          continue;
        }
        // No service changes, so the output would not mention it otherwise.
        context.note(describeReplacement(manifest, file, isDryRun));
        replaced.push({ name: file.name, version: result.version });
      }
      const services = withVersions(manifest, versions);
      return { services, ...(replaced.length > 0 && { secrets: replaced }) };
    },
  };
}

/**
 * Returns the deployed version, if the services get that one and nothing is stored.
 * @throws DeployError if the local value was rotated away
 */
function findDeployedVersion(
  { note }: DeployContext,
  file: Declared,
  { version, before, superseded }: PutResult,
  options: StageSecretsOptions,
): number | undefined {
  if (options.keepsValuesInUse && before?.usedBy.length) {
    if (version !== before.version)
      note(
        `notice: using the deployed ${storedValueKey(file)}, which differs from the local one. To deploy that: skein up\n`,
      );
    return before.version;
  }
  if (superseded === undefined || options.revertSecrets || options.onlyCompares) return undefined;
  // The services were rolled back to the local value.
  if (superseded.version === superseded.deployedVersion) return superseded.version;
  throw new DeployError(
    "conflict",
    `Cannot deploy the secret ${file.name}: ${describeSource(file)} holds the value of version ${superseded.version}, which version ${superseded.deployedVersion} has replaced. Nothing was changed. Get the new value; or, to go back to the old one, add --revert-secrets to up.`,
  );
}

function withVersions({ services }: Manifest, versions: ReadonlyMap<string, number>) {
  const withVersion = (use: ValueMount) => {
    const version = versions.get(storedValueKey(use));
    return version === undefined ? use : { ...use, version };
  };
  return services.map((spec) => mapValueMounts(spec, withVersion));
}

function noteOtherUsers(
  { note }: DeployContext,
  { services }: Manifest,
  file: Declared,
  users: readonly string[],
): void {
  const own = new Set(services.map(({ namespace, name }) => `${namespace}/${name}`));
  const others = users.filter((service) => !own.has(service));
  if (others.length === 0) return;
  note(
    `notice: the ${storedValueKey(file)} changes, which also updates ${others.join(", ")}. To keep them apart, give it another name.\n`,
  );
}

function describeReplacement({ services }: Manifest, file: Declared, isDryRun: boolean): string {
  const replaced = `${isDryRun ? "would be" : "is"} replaced`;
  const user = services.flatMap(backupSecretsOf).includes(file.name) ? "backup" : "certificate";
  return `notice: the ${storedValueKey(file)} of a ${user} ${replaced}\n`;
}

function describeSource({ source }: FileSpec): string {
  if (source.kind === "environment") return `the variable ${source.variable}`;
  return source.kind === "file" ? `the file ${source.path}` : "its `content`";
}

async function readContents(
  context: DeployContext,
  declared: readonly Declared[],
  files: ParseManifestOptions,
): Promise<ReadonlyMap<Declared, Buffer>> {
  const budget = createContentBudget((message) => new DeployError("usage", message));
  const contents = new Map<Declared, Buffer>();
  const problems: string[] = [];
  for (const file of declared) {
    await readContent(context, file, files).then(
      (bytes) => bytes && contents.set(file, bytes),
      (error: unknown) => problems.push(messageOf(error)),
    );
    budget.spend({ length: contents.get(file)?.length ?? 0 }, file.key);
  }
  if (problems.length > 0) throw new DeployError("usage", problems.join("\n"));
  return contents;
}

/** Returns undefined for an external secret or config. */
async function readContent(
  context: DeployContext,
  { kind, key, source }: Declared,
  { environment, projectPath = "" }: ParseManifestOptions,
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
      const reason = `the variable ${source.variable} is not set. Set it in the environment or in .env`;
      throw new DeployError("usage", `Cannot read ${what}: ${reason}`);
    }
    case "file": {
      if (source.read) return Buffer.from(source.read());
      const expanded = source.path.replace(
        /^~(?=\/)/,
        () => context.environment["HOME"] ?? homedir(),
      );
      const path = resolve(context.workingDirectory, projectPath, expanded);
      return await readSecretFile(context, path, { what, maxBytes: maxValueBytes[kind] });
    }
  }
}
