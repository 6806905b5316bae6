// Creates, updates and cleans up the synced volumes of this node.

import { containerLabels, type Volume, type VolumeStore } from "../../../agent/runtime/index.ts";
import type { SyncCheckRequest, SyncFindings } from "../../../api/contract/storage/file-sync.ts";
import type { Abortable } from "../../../lib/index.ts";
import type { Piece } from "../../../lib/piece.ts";
import { Slots } from "../../../lib/slots.ts";
import { sameValue } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import {
  ancestorsOf,
  baseAfter,
  copiedBackAfter,
  DeliveryError,
  type Entries,
  type Folder,
  findLosses,
  inside,
  isMassDeletion,
  isWritten,
  merge,
  pathsToLookAt,
  placedAt,
  plainDirectory,
} from "../index.ts";
import { type Destination, isReadOnlyCopy, requireInside } from "./destination.ts";
import { namespaceOfVolume } from "./digest.ts";
import type { Inherit } from "./inheritance.ts";
import { missingPacks, packReader, readListing } from "./pieces.ts";
import { findProtectedPaths } from "./protected-paths.ts";
import type { Receipt, Receipts } from "./receipts.ts";

type Opened = { readonly folder: Folder; readonly receipt: Receipt };
type Part = Pick<Destination, "volume" | "within">;

/** The paths that a sync leaves unchanged; see `obstaclesSchema`. */
type Undelivered = Pick<SyncPreview, "conflicts" | "stuck" | "withheld">;
type SyncPreview = Readonly<Record<keyof SyncFindings, readonly string[]>>;

type DepotOptions = Pick<NodeContext, "content"> & {
  readonly volumes: VolumeStore;
  readonly openFolder: (volume: Volume) => Promise<Folder>;
  readonly receipts: Receipts;
  readonly inherit: Inherit;
  /** The last Raft log index that this node has applied. */
  readonly index: () => number;
  /** Whether a service mounts the volume, so that a rollback could bring deleted files back. */
  readonly isMounted: (volume: string) => boolean;
};

export const emptyPreview: SyncPreview = {
  conflicts: [],
  stuck: [],
  withheld: [],
  deleted: [],
  replaced: [],
};
/** Maximum number of file listings for which an unused overwrite approval is kept. */
const maxYields = 16;

/** Manages this node's synced volumes. Operations on one volume are serialized. */
export class Depot {
  readonly #options: DepotOptions;
  readonly #turns = new Map<string, Slots>();
  /** The digest of the listing that this process last synced, by volume and subpath. */
  readonly #delivered = new Map<string, Map<string, string | undefined>>();

  constructor(options: DepotOptions) {
    this.#options = options;
  }

  /** Creates the volume if it is missing, and merges the files into it. */
  async deliver(to: Destination, { signal }: Abortable): Promise<Undelivered> {
    const { content, receipts, index } = this.#options;
    const { volume, within, isFile } = to;
    const [listing, ...packs] = to.pieces;
    using _turn = await this.#turn(to, signal);
    const opened = (await this.#open(volume, signal)) ?? (await this.#create(volume, signal));
    const { folder, receipt } = opened;
    const { sides, steps, conflicts, withheld } = await this.#plan(opened, to, signal);
    if (steps.length > 0 && !isReadOnlyCopy(volume)) {
      this.#delivered.get(volume)?.delete(within);
      const begun = steps.map(({ entry: { path } }) => ({ path, entry: sides.wanted.get(path) }));
      await receipts.write(volume, { ...receipt, begun });
    }
    const bytesOf = packReader(content, packs, { signal });
    await folder.change(steps, { bytesOf, isFile, signal });
    if (receipt.index === undefined || sides.found.size > 0 || !this.isDelivered(to)) {
      const others = receipt.entries.filter(({ path }) => !sides.base.has(path));
      await receipts.write(volume, {
        ...receipt,
        index: index(),
        entries: [...others, ...sides.wanted.values()],
        yields: receipt.yields.filter((each) => each.listing !== listing?.digest),
        guarded: receipt.guarded?.filter((digest) => digest !== listing?.digest),
        // Without an earlier sync, there is no way to know who wrote a file.
        copiedBack:
          receipt.entries.length > 1 ? copiedBackAfter(receipt.copiedBack ?? [], sides) : [],
      });
    }
    this.#delivered.getOrInsert(volume, new Map()).set(within, listing?.digest);
    return { conflicts, withheld, stuck: folder.impossible(steps).map(({ entry }) => entry.path) };
  }

  isDelivered({ volume, within, pieces }: Destination): boolean {
    const known = this.#delivered.get(volume);
    return known?.has(within) === true && known.get(within) === pieces[0]?.digest;
  }

  /** Previews {@link sync}, and records what it is approved to overwrite. */
  async check(check: SyncCheckRequest, { signal }: Abortable): Promise<SyncPreview> {
    const { volume, within, listing, overwrite } = check;
    const { receipts, isMounted } = this.#options;
    using _turn = await this.#turn(check, signal);
    const opened = await this.#open(volume, signal);
    if (opened?.receipt.index === undefined) return emptyPreview;
    const { folder, receipt } = opened;
    const sides = await this.#sides(opened, check, signal);
    const { steps, conflicts } = merge(sides, () => false);
    const { deleted, replaced } = findLosses(sides);
    const isGuarded =
      deleted.length > 0 && (!isMounted(volume) || isMassDeletion(sides.base, sides.wanted));
    const withheld = await findProtectedPaths(opened, sides, { within, isGuarded, signal });
    // An approval from an abandoned `skein up` does not carry over to the next one.
    const yields = receipt.yields.filter((each) => each.listing !== listing.digest);
    const guarded = receipt.guarded?.filter((digest) => digest !== listing.digest) ?? [];
    if (overwrite) yields.push({ listing: listing.digest, paths: [...conflicts, ...withheld] });
    if (isGuarded) guarded.push(listing.digest);
    if (!sameValue([yields, guarded], [receipt.yields, receipt.guarded ?? []])) {
      await receipts.write(volume, {
        ...receipt,
        yields: yields.slice(-maxYields),
        guarded: guarded.slice(-maxYields),
      });
    }
    const stuck = folder.impossible(steps).map(({ entry }) => entry.path);
    return {
      conflicts,
      stuck,
      withheld: without(withheld, stuck),
      deleted: without(deleted, [...withheld, ...stuck]),
      // An edit needs no mention while a rollback can undo it.
      replaced: isMounted(volume) ? [] : without(replaced, withheld),
    };
  }

  /**
   * Returns the host path of a volume's subpath. Rejects symlinks, which the engine would follow.
   */
  async locate(part: Part, { signal }: Abortable): Promise<string> {
    const { volume, within } = part;
    using _turn = await this.#turn(part, signal);
    const { folder } = (await this.#open(volume, signal)) ?? (await this.#create(volume, signal));
    const way = [...ancestorsOf(within), within];
    const found = await folder.look(way, { signal });
    for (const [path, { kind }] of found) {
      if (kind === "directory" || (path === within && kind !== "link")) continue;
      throw new DeliveryError(
        "failed",
        `Cannot mount through "${path}" in volume ${volume}: it is a ${kind === "link" ? kind : "file"}. Remove it, or mount its parent directory.`,
      );
    }
    const missing = way.filter((path) => !found.has(path));
    const steps = missing.map((path) => ({ kind: "put", entry: plainDirectory(path) }) as const);
    const bytesOf = packReader(this.#options.content, [], { signal });
    await folder.change(steps, { bytesOf, isFile: false, signal });
    return `${folder.mountpoint}/${within}`;
  }

  /**
   * Calls `listener` when the synced files may have been written. Returns undefined if they already
   * have been, or cannot be watched.
   */
  async watch(
    part: Part,
    listener: () => void,
    { signal }: Abortable,
  ): Promise<Disposable | undefined> {
    using _turn = await this.#turn(part, signal);
    using watching = new DisposableStack();
    const opened = await this.#open(part.volume, signal);
    if (opened?.receipt.index === undefined) return watching.move();
    const base = baseOf(opened.receipt, part.within);
    const watched = base
      .values()
      .filter(({ kind, path }) => kind === "directory" || path === part.within);
    const paths = [...watched.map(({ path }) => path)];
    if (watching.use(await opened.folder.watch(paths, listener)) === undefined) return undefined;
    const found = await opened.folder.look([...ancestorsOf(part.within), ...base.keys()], {
      signal,
    });
    return isWritten({ base, found }) ? undefined : watching.move();
  }

  /** Invalidates the sync state before a copy or import replaces the volume's files. */
  async beforeFilling(volume: string, { signal }: Abortable): Promise<void> {
    const { receipts } = this.#options;
    using _turn = await this.#turn({ volume, within: "" }, signal);
    const receipt = await receipts.read(volume);
    if (receipt !== undefined) await receipts.write(volume, { ...receipt, identity: "replaced" });
  }

  /**
   * Removes unneeded read-only copies, which a rollback rebuilds from blobs, and the sync state of
   * other volumes that have been deleted.
   */
  async sweep(isNeeded: (volume: string) => boolean, { signal }: Abortable): Promise<void> {
    const { receipts, volumes } = this.#options;
    const unneeded = (await receipts.volumes()).filter((each) => !isNeeded(each));
    const users = unneeded.some(isReadOnlyCopy) ? await volumes.users({ signal }) : [];
    for (const volume of unneeded) {
      using _turn = await this.#turn({ volume, within: "" }, signal);
      if (users.some((user) => user.volume === volume) || isNeeded(volume)) continue;
      if (isReadOnlyCopy(volume)) await volumes.remove(volume, { signal });
      else if (await volumes.find(volume, { signal })) continue;
      await receipts.remove(volume);
      this.#delivered.delete(volume);
      if (!isNeeded(volume)) this.#turns.delete(volume);
    }
  }

  /** Plans the merge and fetches the blobs that its steps need. */
  async #plan(opened: Opened, { within, pieces }: Destination, signal: AbortSignal) {
    const { content } = this.#options;
    const [listing, ...packs] = pieces;
    const { yields, index, guarded = [] } = opened.receipt;
    const isGuarded = guarded.some((digest) => digest === listing?.digest);
    const yielding = new Set(yields.find((each) => each.listing === listing?.digest)?.paths);
    const look = async () => {
      const sides = await this.#sides(opened, { within, listing }, signal);
      // If the first sync never completed, no container has used the volume yet.
      const isApproved = (path: string) => index === undefined || yielding.has(path);
      const paths = await findProtectedPaths(opened, sides, { within, isGuarded, signal });
      const withheld = paths.filter((path) => !isApproved(path));
      return { sides, withheld, ...merge(sides, isApproved, new Set(withheld)) };
    };
    const first = await look();
    const files = first.steps.flatMap(({ kind, entry }) => (kind === "put" ? entry : []));
    const missing = missingPacks(content, packs, files);
    if (missing.length === 0) return first;
    await content.fetchAll(missing, { signal });
    // Plan again: the fetch may have taken minutes, while the application kept writing.
    return await look();
  }

  #turn({ volume, within }: Part, signal: AbortSignal): Promise<Disposable> {
    requireInside(volume, within);
    return this.#turns.getOrInsertComputed(volume, () => new Slots(1)).take({ signal });
  }

  async #open(name: string, signal: AbortSignal): Promise<Opened | undefined> {
    const { volumes, openFolder, receipts, inherit, index } = this.#options;
    const volume = await volumes.find(name, { signal });
    if (volume === undefined) return undefined;
    const folder = await openFolder(volume);
    const receipt = await receipts.read(name);
    if (receipt?.identity === folder.identity) return await settled({ folder, receipt }, signal);
    this.#delivered.delete(name);
    const first = firstReceipt(folder);
    if (isReadOnlyCopy(name)) return { folder, receipt: first };
    const isEmpty = (await folder.look([""], { signal })).get("")?.children === 0;
    const entries = (isEmpty ? undefined : await inherit(name, { signal })) ?? first.entries;
    return { folder, receipt: { ...first, index: index(), entries: [...entries] } };
  }

  async #create(name: string, signal: AbortSignal): Promise<Opened> {
    const { volumes, openFolder, receipts } = this.#options;
    const labels = isReadOnlyCopy(name)
      ? { [containerLabels.fileSync]: "read-only" }
      : { "skein.namespace": namespaceOfVolume(name) };
    const folder = await openFolder(await volumes.create({ name, labels }, { signal }));
    const receipt = firstReceipt(folder);
    await receipts.write(name, receipt);
    this.#delivered.delete(name);
    return { folder, receipt };
  }

  /** Without a listing, the desired files equal the base, so nothing changes. */
  async #sides(
    { folder, receipt }: Opened,
    { within, listing }: { readonly within: string; readonly listing: Piece | undefined },
    signal: AbortSignal,
  ) {
    const base = baseOf(receipt, within);
    const entries = listing && (await readListing(this.#options.content, listing, { signal }));
    const wanted = entries === undefined ? base : placedAt(within, entries);
    return { base, wanted, found: await folder.look(pathsToLookAt({ base, wanted }), { signal }) };
  }
}

/** Adds the completed steps of an interrupted sync to the sync state. */
async function settled(
  { folder, receipt: { begun, ...receipt } }: Opened,
  signal: AbortSignal,
): Promise<Opened> {
  if (begun === undefined) return { folder, receipt };
  const paths = new Set(begun.flatMap(({ path }) => [...ancestorsOf(path), path]));
  const found = await folder.look([...paths], { signal });
  const base = baseAfter(begun, { base: baseOf(receipt, ""), found });
  return { folder, receipt: { ...receipt, entries: [...base.values()] } };
}

function without(paths: readonly string[], others: readonly string[]): readonly string[] {
  return [...new Set(paths).difference(new Set(others))];
}

function firstReceipt({ identity }: Folder): Receipt {
  return { version: 1, identity, entries: [plainDirectory("")], yields: [] };
}

function baseOf({ entries }: Receipt, within: string): Entries {
  return placedAt(
    "",
    entries.filter(({ path }) => inside(within, path) !== undefined),
  );
}
