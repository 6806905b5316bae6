import { codeOf, messageOf } from "../../../../lib/index.ts";
import { mountsOf } from "../../../../model/spec/index.ts";
import type { BackupContent } from "./backup-format.ts";
import type { RestoreContext } from "./context.ts";

const batchSize = 500;

/** Restores the storage records. Call it before the services, so that none starts without its data. */
export async function restoreStorageRecords(
  { client, signal, note }: RestoreContext,
  { storage, services }: Pick<BackupContent, "storage" | "services">,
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
      const body = { records: storage.slice(at, at + batchSize) };
      const { unconfirmed } = await client.call("restoreStorage", { body, signal });
      for (const each of unconfirmed) note(describeWait(each));
    }
  } catch (error) {
    // An older daemon, a cluster that is not fully upgraded, or a token that is not an admin's.
    if (!["not_found", "conflict", "forbidden"].includes(codeOf(error) ?? "")) throw error;
    warnUnrecorded(messageOf(error));
  }
}

function describeWait({ name, message }: { readonly name: string; readonly message: string }) {
  return [
    `warning: ${message}. Services that use it wait for that node, or for one of these:\n`,
    `  To use the copy on a node: skein volume adopt ${name} --node NODE\n`,
    name.includes("/") ? "" : `  To load an export: skein volume import ${name} FILE\n`,
    `  To start empty: skein volume reset ${name}\n`,
  ].join("");
}
