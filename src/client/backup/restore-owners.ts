import { hasReason } from "../../api/contract/problem.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { type Ownership, resourceKey } from "../../model/state/admission/resource.ts";
import { resourceUses } from "../../model/state/admission/resource-uses.ts";
import type { BackupContent } from "./backup-format.ts";
import type { RestoreContext } from "./context.ts";

const batchSize = 1_000;

/**
 * Finds the saved owners that this cluster has no record of. Call `store` after the services are
 * restored: until then, a resource belongs to whichever of its users was restored first.
 */
export async function prepareOwnerRestore(
  context: RestoreContext,
  content: Pick<BackupContent, "services" | "owners" | "restrictedNamespaces">,
) {
  const { owners: saved = [], restrictedNamespaces } = content;
  const ports = listPortOwners(content);
  const list = async () =>
    saved.length + ports.length === 0 ? new Map<string, Ownership>() : await fetchOwners(context);
  const before = await list();
  const isNew = (owner: Ownership) => !before.has(resourceKey(owner));
  const store = async () => {
    const after = await list();
    const missing = saved.filter(isNew).filter((owner) => {
      const current = after.get(resourceKey(owner));
      return current?.namespace !== owner.namespace || current.isExplicit !== owner.isExplicit;
    });
    await sendOwners(context, missing, restrictedNamespaces);
  };
  /** Runs a step of the restore, and again with the ports' owners if it is refused a reserved port. */
  const withPorts = <Result>(step: () => Promise<Result>) =>
    step().catch(async (error: unknown) => {
      if (!hasReason(error, "port_reserved")) throw error;
      await sendOwners(context, ports.filter(isNew));
      return await step();
    });
  return { store, withPorts };
}

/** Includes the ports of services, since a backup from before version 0.3 has no owners. */
function listPortOwners({
  services,
  owners = [],
}: Pick<BackupContent, "services" | "owners">): readonly Ownership[] {
  const used = services.flatMap((spec) =>
    resourceUses(spec).map(({ kind, name }) => ({ kind, name, namespace: spec.namespace })),
  );
  return [...owners, ...used].filter(
    ({ kind, namespace }) => kind === "port" && namespace !== null,
  );
}

async function fetchOwners({
  client,
  signal,
}: RestoreContext): Promise<ReadonlyMap<string, Ownership>> {
  const rows = await client.call("listOwners", { signal });
  return new Map(rows.map((row) => [resourceKey(row), row]));
}

async function sendOwners(
  { client, signal, note }: RestoreContext,
  owners: readonly Ownership[],
  restrictedNamespaces?: BackupContent["restrictedNamespaces"],
): Promise<void> {
  try {
    for (let at = 0; at < owners.length; at += batchSize)
      await client.call("setOwners", {
        body: { owners: owners.slice(at, at + batchSize) },
        signal,
      });
    if (restrictedNamespaces)
      await client.call("setOwners", { body: { owners: [], restrictedNamespaces }, signal });
  } catch (error) {
    if (codeOf(error) !== "conflict" && codeOf(error) !== "forbidden") throw error;
    note(
      `warning: the owners of names and ports were not restored: ${messageOf(error)}\nAn admin can assign them again. See: skein owner ls\n`,
    );
  }
}
