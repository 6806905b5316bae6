// Keeps a deploy from accidentally replacing a secret or config with blank content.

import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import {
  type StoredValueKind,
  storedValueKey,
  valueCommands,
} from "../../../model/spec/storage/stored-value-spec.ts";

type Draft = {
  readonly kind: StoredValueKind;
  readonly name: string;
  readonly bytes: Buffer;
  /** For messages: `the variable DB_PASSWORD`. */
  readonly source: string;
};

/**
 * Refuses blank values that would replace content, and prints a notice for other blank ones. They
 * mostly come from a withheld CI variable, a failed command or `echo "$UNSET"`.
 */
export async function refuseBlankSecrets(
  context: DeployContext,
  drafts: readonly Draft[],
): Promise<void> {
  const refusals: string[] = [];
  for (const draft of drafts) {
    const { kind, name, bytes, source } = draft;
    if (/[^ \t\r\n]/.test(bytes.toString("latin1"))) continue;
    if (await replacesContent(context, draft)) {
      refusals.push(
        `The ${storedValueKey(draft)} would lose its value: ${source} is blank. Provide the value; or, to empty it on purpose: skein ${valueCommands[kind]} set ${name} /dev/null`,
      );
    } else
      context.note(
        `notice: the ${storedValueKey(draft)} is empty: ${source} is blank. If it needs a value, set one and deploy again.\n`,
      );
  }
  if (refusals.length > 0) throw new DeployError("usage", refusals.join("\n"));
}

/** Clients cannot read secrets, so dry runs find out whether the current version is blank too. */
async function replacesContent(
  { client, signal }: DeployContext,
  { kind, name, bytes }: Draft,
): Promise<boolean> {
  const params = { kind, name };
  for (const data of new Set([bytes.toString("base64"), ""])) {
    const body = { data, isStaged: true, dryRun: true };
    const { version, before } = await client.call("putValue", { params, body, signal });
    if (before === undefined || before.version === version) return false;
  }
  return true;
}
