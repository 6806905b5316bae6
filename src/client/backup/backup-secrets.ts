// Saves secrets, configs and registry credentials into a backup.

import { buffer } from "node:stream/consumers";
import { z } from "zod";
import type { StoredValueView } from "../../api/contract/index.ts";
import { savedHttpsSchema } from "../../api/contract/network/certificate-backup.ts";
import type { PassphraseLock } from "../../features/secrets/io/passphrase.ts";
import { type ServiceSpec, valueMountsOf } from "../../model/spec/index.ts";
import { storedValueKinds } from "../../model/spec/storage/stored-value-spec.ts";
import { hasHttpsKeys, httpsKeysLabel, saveHttps } from "./backup-https.ts";
import type { BackupContext } from "./context.ts";

const savedValueSchema = z.object({
  kind: z.enum(storedValueKinds),
  name: z.string(),
  version: z.int().positive(),
  isCurrent: z.boolean(),
  isTemplate: z.boolean(),
  goesWithUsers: z.boolean(),
  labels: z.record(z.string(), z.string()),
  /** Base64 for a config; otherwise an envelope sealed with the passphrase. */
  body: z.union([z.string(), z.object({ key: z.string(), box: z.string() })]),
});

/**
 * The secrets, configs and credentials in a backup, each with its current version first. `lock`
 * holds the salt and the public key derived from the passphrase.
 */
export const savedValuesSchema = savedHttpsSchema.extend({
  values: z.array(savedValueSchema).optional(),
  lock: z.object({ salt: z.string(), publicKey: z.string() }).optional(),
});

export type SavedValue = z.infer<typeof savedValueSchema>;
export type SavedValues = z.infer<typeof savedValuesSchema>;

export const passphraseRemedy = "--passphrase-file FILE or SKEIN_BACKUP_PASSPHRASE";

export function warnNotSaved({ note }: BackupContext, names: readonly string[]): void {
  if (names.length > 0) note(`warning: --no-secrets leaves out: ${names.join(", ")}\n`);
}

export function warnNotRestored({ note }: BackupContext, names: readonly string[]): void {
  if (names.length > 0)
    note(
      `warning: not restored without the passphrase (${passphraseRemedy}): ${names.join(", ")}\nRestore with the passphrase, or create them again.\n`,
    );
}

/**
 * Saves the current versions and those that `services` reference. Sealed ones need a passphrase.
 */
export async function saveStoredValues(
  context: BackupContext,
  services: readonly ServiceSpec[],
  lock: PassphraseLock | undefined,
): Promise<SavedValues> {
  const uses = services.flatMap(({ template }) => valueMountsOf(template));
  const referenced = new Set(uses.map(({ kind, name, version }) => `${kind} ${name} ${version}`));
  const values: SavedValue[] = [];
  const omitted = new Set<string>();
  for (const view of await context.client.call("listValues", { signal: context.signal })) {
    const { kind, name, labels, goesWithUsers } = view;
    for (const each of view.versions.toReversed()) {
      const { version, isTemplate } = each;
      const isCurrent = version === view.version;
      if (!isCurrent && !referenced.has(`${kind} ${name} ${version}`)) continue;
      const body = await fetchBody(context, { ...view, ...each }, lock);
      if (body === undefined) omitted.add(`${kind} ${name}`);
      else values.push({ kind, name, version, isCurrent, isTemplate, goesWithUsers, labels, body });
    }
  }
  const { isLeftOut, ...https } = await saveHttps(context, lock);
  if (isLeftOut) omitted.add(httpsKeysLabel);
  warnNotSaved(context, [...omitted]);
  return values.length === 0 && !hasHttpsKeys(https)
    ? https
    : { ...https, values, ...(lock && { lock }) };
}

async function fetchBody(
  { client, signal }: BackupContext,
  { kind, name, version, piece: blob }: StoredValueView & StoredValueView["versions"][number],
  lock: PassphraseLock | undefined,
): Promise<SavedValue["body"] | undefined> {
  if (blob) return (await buffer(client.download(blob, { signal }))).toString("base64");
  if (lock === undefined) return undefined;
  const body = { version, publicKey: lock.publicKey };
  return await client.call("backupValue", { params: { kind, name }, body, signal });
}
