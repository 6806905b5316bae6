import { codeOf, messageOf } from "../../../../lib/index.ts";
import { type Ownership, resourceKey } from "../../../../model/state/admission/resource.ts";
import type { RestoreContext } from "./context.ts";

const batchSize = 1_000;

/**
 * Finds the saved owners that this cluster has no record of. Call `store` after the services are
 * restored: until then, a resource belongs to whichever of its users was restored first.
 */
export async function prepareOwnerRestore(
  { client, signal, note }: RestoreContext,
  saved: readonly Ownership[] = [],
) {
  const list = async () => {
    const rows =
      saved.length === 0
        ? []
        : await client.call("listOwners", { signal }).catch((error: unknown) => {
            // A daemon of version 0.2 lacks the route.
            if (codeOf(error) === "not_found") return [];
            throw error;
          });
    return new Map(rows.map((row) => [resourceKey(row), row.namespace]));
  };
  const before = await list();
  const store = async () => {
    const after = await list();
    const missing = saved.filter(
      (each) => !before.has(resourceKey(each)) && after.get(resourceKey(each)) !== each.namespace,
    );
    try {
      for (let at = 0; at < missing.length; at += batchSize) {
        await client.call("setOwners", {
          body: { owners: missing.slice(at, at + batchSize) },
          signal,
        });
      }
    } catch (error) {
      if (!["not_found", "conflict", "forbidden"].includes(codeOf(error) ?? "")) throw error;
      note(
        `warning: the owners of names and ports were not restored: ${messageOf(error)}\nAn admin can assign them again. See: skein owner ls\n`,
      );
    }
  };
  return { store };
}
