import type { Directory, Disk } from "./disk.ts";
import type { MountForm } from "./project.ts";

/**
 * The data of one replica, as tracked by the storage oracle. Each of its containers must find it.
 */
export type Dataset = {
  readonly form: MountForm;
  /** Where it was last mounted. */
  readonly directory: Directory;
  /** The role of the container that mounted it last. Absent if it predates the cluster. */
  readonly role?: string | undefined;
  /** Directories that the operator has declared to be the data. */
  readonly adopted: Directory[];
  /** Its node was removed or its cluster replaced, so an import elsewhere may replace it. */
  isStranded?: boolean;
  /** Its location according to a restored backup. */
  backedUp?: Directory | undefined;
  /** The operator has allowed an empty start. */
  isReleased?: boolean;
};

type Import = { readonly name: string; readonly writes: ReadonlySet<number> };

/**
 * Tracks which contents are current, from mounts and operator commands. Reads no storage records.
 */
export class Datasets {
  /** By storage name and replica. */
  readonly all = new Map<string, Dataset>();
  /** Directories that the operator has abandoned. A task on a lagging node may still use one. */
  readonly abandoned = new Set<Directory>();
  /** The archives that the operator has imported, and still has. */
  readonly imports: Import[] = [];

  /** Whether a directory has all of the data, or contents that the operator substituted for it. */
  isHeldBy(
    { directory: last, adopted, role, backedUp, isStranded, isReleased }: Dataset,
    directory: Directory,
  ): boolean {
    const isContained = ({ writes }: Pick<Import, "writes">) => writes.isSubsetOf(directory.writes);
    if ([last, ...adopted].some(isContained)) return true;
    // A restored cluster can learn that the data moved only by finding the newer copy.
    if (backedUp !== undefined && last.isDeleted && isContained(backedUp)) return true;
    const mayBeReplaced = !role || isStranded || isReleased || last.isDeleted;
    return (
      mayBeReplaced &&
      this.imports.some(
        (each) =>
          each.name === last.name && isContained(each) && !each.writes.isSubsetOf(last.writes),
      )
    );
  }

  mayStartOn(dataset: Dataset, directory: Directory): boolean {
    if (this.isHeldBy(dataset, directory)) return true;
    if (!dataset.isReleased) return false;
    // Replicas on one node share a volume, and a reset only unbinds a path or settings folder.
    const belongsToSibling = this.findByName(directory.name).some((each) =>
      this.isHeldBy(each, directory),
    );
    return (
      directory.writes.size === 0 ||
      belongsToSibling ||
      dataset.form === "path" ||
      dataset.form === "roaming"
    );
  }

  findByName(name: string): readonly Dataset[] {
    return [...this.all.values()].filter(({ directory }) => directory.name === name);
  }

  /** Records `volume reset`, or a deletion by the operator. */
  release(name: string, disk: Disk | undefined): void {
    this.forget(({ role, directory }) => role === undefined && directory.name === name);
    if (disk === undefined) return;
    for (const dataset of this.#findOnDisk(name, disk)) dataset.isReleased = true;
    this.#abandon(name, disk);
  }

  adopt(directory: Directory, to: Disk, from: Disk | undefined): void {
    const { name } = directory;
    const moved = [to, from ?? to].flatMap((disk) => this.#findOnDisk(name, disk));
    for (const dataset of this.findByName(name)) {
      if (dataset.isReleased || dataset.isStranded || !dataset.role || moved.includes(dataset))
        dataset.adopted.push(directory);
    }
    if (from !== undefined) this.#abandon(name, from);
  }

  /** Marks the data on a disk as unreachable for the cluster. */
  strand(name: string, disk: Disk): void {
    for (const dataset of this.#findOnDisk(name, disk)) dataset.isStranded = true;
  }

  /** Marks the data as unreachable if this deleted directory had all of it. */
  strandIfLost(deleted: Directory): void {
    for (const dataset of this.findByName(deleted.name))
      if (this.isHeldBy(dataset, deleted)) dataset.isStranded = true;
  }

  /** A restored cluster knows the data of its backup, and can find a volume that has moved since. */
  restore(backup: ReadonlyMap<string, Dataset>): void {
    this.abandoned.clear();
    this.forget((_dataset, key) => !backup.has(key));
    for (const [key, current] of this.all) {
      const { form, directory, isReleased } = current;
      // A copy on the node of another replica looks like that replica's own.
      const isHidden = backup
        .values()
        .some(
          ({ directory: { name, host } }) => name === directory.name && host === directory.host,
        );
      const canBeFound =
        form !== "path" && form !== "anonymous" && !directory.isDeleted && !isReleased && !isHidden;
      const backedUp = backup.get(key);
      current.backedUp = backedUp?.backedUp ?? backedUp?.directory;
      if (backedUp !== undefined && !canBeFound)
        current.adopted.push(backedUp.directory, ...backedUp.adopted);
    }
  }

  forget(isUnknown: (dataset: Dataset, key: string) => boolean): void {
    for (const [key, dataset] of this.all) if (isUnknown(dataset, key)) this.all.delete(key);
  }

  /** Includes data that was copied or imported there and has not been mounted since. */
  #findOnDisk(name: string, { history }: Disk): readonly Dataset[] {
    return this.findByName(name).filter((dataset) =>
      history.some(
        (each) => each === dataset.backedUp || (each.name === name && this.isHeldBy(dataset, each)),
      ),
    );
  }

  #abandon(name: string, { history }: Disk): void {
    for (const each of history) if (each.name === name) this.abandoned.add(each);
  }
}
