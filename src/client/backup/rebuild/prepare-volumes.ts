// Lists the backups of a saved state's data, and compares them with what that state has recorded.

import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import { Repository } from "../../../features/backups/io/repository.ts";
import { describeUnreadable } from "../../../features/backups/repository-snapshot.ts";
import { parseVolumeBackups } from "../../../features/backups/volume-snapshot.ts";
import { type Abortable, codeOf, messageOf } from "../../../lib/index.ts";
import { systemClock } from "../../../lib/io/system.ts";
import type { BackupContent } from "../backup-format.ts";
import { findUnrecordedBackups, planVolumes } from "../plan-volumes.ts";
import { findRepositories, type Source } from "./find-repositories.ts";
import type { SavedState } from "./read-state.ts";
import { findSharedBackups } from "./shared-storage.ts";

type Request = Pick<Parameters<typeof planVolumes>[0], "untilMs" | "target"> & {
  /** The part of the saved state that is restored. */
  readonly content: BackupContent;
  readonly namespace?: string;
  readonly given: Source;
};

/** Reads every repository once. */
export async function prepareVolumes(saved: SavedState, request: Request, options: Abortable) {
  const { storage = [], objects = [] } = request.content;
  const sources = await findRepositories(saved, storage, request.given);
  const { listings, all, unreadable } = await listAll(saved, sources, request, options);
  const claims = new Map(
    objects.flatMap(({ record }) =>
      record?.type === "volume" ? [[record.mount.source, record.claim] as const] : [],
    ),
  );
  const inputs = { ...saved.snapshot, ...request, storage, claims, listings };
  const plan = planVolumes(inputs);
  const problems = [...listings].flatMap(([name, listing]) =>
    typeof listing === "string" ? `Cannot list the backups of ${name}. ${listing}` : [],
  );
  const rules = saved.data?.rules ?? [];
  const sharedBackups = findSharedBackups(all, { ...inputs, rules });
  // The status of a shared volume is in its rule, and not in a storage record.
  const unrecorded = findUnrecordedBackups(all, plan.data, inputs).filter(
    ({ lineage }) => !rules.some(({ shared }) => shared?.status.lineage === lineage),
  );
  return { ...plan, sources, problems, unreadable, unrecorded, sharedBackups };
}

/** `listings` has, by storage record, the backups in its repository or the error message. */
async function listAll(
  saved: SavedState,
  sources: ReadonlyMap<string, Source>,
  { given, content }: Request,
  options: Abortable,
) {
  const listings = new Map<string, readonly BackupView[] | string>();
  const byAddress = new Map<string, readonly BackupView[]>();
  const unreadable = new Set<string>();
  const add = (address: string, listing: SavedState["listing"]) => {
    if (listing.unreadable.length > 0)
      unreadable.add(describeUnreadable(address, listing.unreadable));
    return byAddress.getOrInsertComputed(address, () => parseVolumeBackups(listing.snapshots));
  };
  add(given.from, saved.listing);
  const cache = new Map([[JSON.stringify(given), Promise.resolve(saved.listing)]]);
  for (const [name, source] of sources) {
    try {
      const listing = cache.getOrInsertComputed(JSON.stringify(source), () =>
        list(source, options),
      );
      listings.set(name, add(source.from, await listing));
    } catch (error) {
      options.signal.throwIfAborted();
      const { locations = [] } = content.storage?.find((record) => record.name === name) ?? {};
      // A repository is created with its first backup. One that existed may just not be mounted.
      const isUnused =
        codeOf(error) === "not_found" && !locations.some(({ backup }) => backup?.repositoryId);
      listings.set(name, isUnused ? [] : messageOf(error));
    }
  }
  return { listings, all: [...byAddress.values()].flat(), unreadable: [...unreadable] };
}

async function list({ from, credentials }: Source, { signal }: Abortable) {
  if (credentials === undefined) throw new Error(`No saved state has the secret of ${from}.`);
  const repository = new Repository({ address: from, secret: credentials, clock: systemClock });
  return await repository.openAndList({ signal });
}
