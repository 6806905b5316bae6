import { openEnvelope } from "../../features/secrets/io/envelope.ts";
import { derivePassphraseKeys } from "../../features/secrets/io/passphrase.ts";
import { CodedError } from "../../lib/index.ts";
import {
  mapValueMounts,
  type ServiceSpec,
  unmountedSecretsOf,
  valueMountsOf,
} from "../../model/spec/index.ts";
import { storedValueKey, type ValueMount } from "../../model/spec/storage/stored-value-spec.ts";
import { hasHttpsKeys, httpsKeysLabel, restoreHttps } from "./backup-https.ts";
import {
  passphraseRemedy,
  type SavedValue,
  type SavedValues,
  warnNotRestored,
} from "./backup-secrets.ts";
import type { RestoreContext } from "./context.ts";
import { isStateFull, withRaisedLimits } from "./restore-limits.ts";

type DecryptedValue = Omit<SavedValue, "body"> & { readonly data: string };

/**
 * Validates the secrets, configs and credentials of a backup. Nothing changes until `store` is
 * called. If the backup lacks a secret, services use this cluster's secret of the same name.
 */
export async function prepareStoredValueRestore(
  context: RestoreContext,
  backup: SavedValues & { readonly services: readonly ServiceSpec[] },
  seed: Uint8Array | undefined,
): Promise<{ readonly services: readonly ServiceSpec[]; store(): Promise<void> }> {
  const decrypted = decryptValues(backup, seed);
  const available = new Set(decrypted.map(storedValueKey));
  const uses = backup.services.flatMap((spec) => [
    ...valueMountsOf(spec.template),
    ...unmountedSecretsOf(spec),
  ]);
  const locked = new Set(backup.values?.map(storedValueKey)).difference(available);
  await requireInCluster(context, new Set(uses.map(storedValueKey)).difference(available), locked);
  if (seed === undefined && hasHttpsKeys(backup)) locked.add(httpsKeysLabel);
  warnNotRestored(context, [...locked]);
  await putValues(context, decrypted, { dryRun: true });
  const resolveVersion = (use: ValueMount) => {
    const { version: _version, ...current } = use;
    return available.has(storedValueKey(use)) ? use : current;
  };
  return {
    services: backup.services.map((spec) => mapValueMounts(spec, resolveVersion)),
    store: async () => {
      await putValues(context, decrypted, { dryRun: false });
      await restoreHttps(context, backup, seed);
    },
  };
}

/** Returns the seed of the first passphrase that fits. @throws CodedError if all are wrong */
export function deriveSeed(
  { lock }: SavedValues,
  passphrases: readonly string[],
): Uint8Array | undefined {
  if (!lock || passphrases.length === 0) return undefined;
  for (const passphrase of passphrases) {
    const keys = derivePassphraseKeys(passphrase, lock.salt);
    if (keys.lock.publicKey === lock.publicKey) return keys.seed;
  }
  throw new CodedError(
    "usage",
    "Wrong passphrase for this backup. Give the one that it was taken with. Nothing was changed.",
  );
}

function decryptValues({ values = [] }: SavedValues, seed?: Uint8Array): DecryptedValue[] {
  return values.flatMap(({ body, ...value }) => {
    if (typeof body === "string") return { ...value, data: body };
    return seed ? { ...value, data: openEnvelope(value, body, seed).toString("base64") } : [];
  });
}

async function requireInCluster(
  context: RestoreContext,
  needed: ReadonlySet<string>,
  locked: ReadonlySet<string>,
): Promise<void> {
  if (needed.size === 0) return;
  const missing = needed.difference(
    new Set(
      (await context.client.call("listValues", { signal: context.signal })).map(storedValueKey),
    ),
  );
  if (missing.size === 0) return;
  const remedy = missing.isSubsetOf(locked)
    ? `Give its passphrase (${passphraseRemedy}), or create them`
    : "It was taken without its secrets, so create them";
  throw new CodedError(
    "usage",
    `The services of the backup need: ${[...missing].join(", ")}. ${remedy} first (skein secret set NAME FILE). Nothing was changed.`,
  );
}

async function putValues(
  context: RestoreContext,
  values: readonly DecryptedValue[],
  { dryRun }: { readonly dryRun: boolean },
): Promise<void> {
  const { client, signal, output, print } = context;
  for (const { kind, name, isCurrent, ...rest } of values) {
    const body = { ...rest, isStaged: !isCurrent, dryRun };
    const put = () => client.call("putValue", { params: { kind, name }, body, signal });
    if (dryRun) {
      await put().catch((error: unknown) => {
        if (!isStateFull(error)) throw error;
      });
      continue;
    }
    const { isNew } = await withRaisedLimits(context, put);
    if (isNew && isCurrent && output !== "json") print(`+ ${kind} ${name}\n`);
  }
}
