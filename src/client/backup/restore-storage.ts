import { codeOf, messageOf } from "../../lib/index.ts";
import { mountsOf } from "../../model/spec/index.ts";
import type { BackupContent } from "./backup-format.ts";
import type { RestoreContext } from "./context.ts";

const batchSize = 200;

/**
 * Restores the storage records. Call it before the services, so that none starts without its data.
 * With `loadsData`, the caller depends on the records, and reports the missing data itself.
 */
export async function restoreStorageRecords(
  { client, signal, note }: RestoreContext,
  { storage, groups = [], services }: Pick<BackupContent, "storage" | "groups" | "services">,
  { loadsData = false } = {},
): Promise<void> {
  const warnUnrecorded = (cause: string) =>
    note(
      `warning: the locations of data are not restored. ${cause} A service whose data is not found starts without it. See: skein volume ls\n`,
    );
  if (storage === undefined) {
    const mounts = services.flatMap(({ template }) => mountsOf(template));
    if (mounts.some(({ readOnly }) => !readOnly))
      warnUnrecorded("The backup is from a version that did not save them.");
    return;
  }
  try {
    for (let at = 0; at < storage.length; at += batchSize) {
      const records = storage.slice(at, at + batchSize);
      const body = withGroups(records, { storage, groups });
      const { unconfirmed, warnings = [] } = await client.call("restoreStorage", { body, signal });
      for (const warning of warnings) note(`warning: ${warning}\n`);
      if (!loadsData) for (const each of unconfirmed) note(describeWait(each));
    }
  } catch (error) {
    // A deploy token can restore all the rest.
    if (loadsData || codeOf(error) !== "forbidden") throw error;
    warnUnrecorded(messageOf(error));
  }
}

/** Adds the groups of some records, and their other members, since a group is restored at once. */
function withGroups(
  records: NonNullable<BackupContent["storage"]>,
  { storage = [], groups: all = [] }: Pick<BackupContent, "storage" | "groups">,
) {
  const groups = all.filter(({ volumes }) => records.some(({ name }) => volumes.includes(name)));
  if (groups.length === 0) return { records };
  const members = new Set(groups.flatMap(({ volumes }) => volumes));
  return {
    records: storage.filter((each) => members.has(each.name) || records.includes(each)),
    groups,
  };
}

function describeWait({ name, message }: { readonly name: string; readonly message: string }) {
  return `warning: ${message}. Services that use it wait for that node, or for one of these:\n${describeRemedies(name)}`;
}

/** The ways to continue without the recorded data, one per line. */
export function describeRemedies(name: string): string {
  return [
    `  To use the copy on a node: skein volume adopt ${name} --node NODE\n`,
    name.includes("/") ? "" : `  To load an export: skein volume import ${name} FILE\n`,
    `  To start empty: skein volume reset ${name}\n`,
  ].join("");
}
