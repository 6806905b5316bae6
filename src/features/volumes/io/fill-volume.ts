// Fills a volume on this node from an archive, for an import or a copy, and verifies the result.

import { hash } from "node:crypto";
import type { Volume, VolumeDefinition } from "../../../agent/runtime/index.ts";
import { prefixTarEntries } from "../../../agent/runtime/io/docker/volumes/tar-entries.ts";
import { ApiError } from "../../../api/contract/index.ts";
import { type Abortable, messageOf } from "../../../lib/index.ts";
import { storageKind } from "../../../model/spec/index.ts";
import { locationsOfVolume } from "../../../model/state/index.ts";
import { ArchiveInventory, hasEntries } from "./archive-inventory.ts";
import type { LocalVolumes } from "./local-volumes.ts";
import type { VolumeDeps } from "./volume-deps.ts";
import { asApiError } from "./volume-rpc.ts";

type FillOptions = {
  readonly definition: VolumeDefinition;
  readonly archive: AsyncIterable<Uint8Array>;
  /** Allows existing files to be deleted. */
  readonly replace: boolean;
  /** Accepts an archive that looks like a mistake. */
  readonly force: boolean;
  /**
   * Set for a copy: compares the volume with its original. An import is compared with its archive.
   */
  readonly compare: ((options: Abortable) => Promise<void>) | undefined;
  readonly report: (progress: { readonly step?: "checking"; readonly warning?: string }) => void;
};

/**
 * Replaces a volume's files with those of an archive. The volume is marked incomplete from its
 * first change until it has been read back.
 */
export class VolumeFiller {
  readonly #deps: VolumeDeps;
  readonly #local: LocalVolumes;
  readonly #options: FillOptions;
  readonly #name: string;
  readonly #label: string;
  readonly #expected = new ArchiveInventory();

  constructor(deps: VolumeDeps, local: LocalVolumes, options: FillOptions) {
    this.#deps = deps;
    this.#local = local;
    this.#options = options;
    this.#name = options.definition.name;
    this.#label = `volume ${this.#name} on ${local.node}`;
  }

  async run(options: Abortable): Promise<void> {
    const [local, name] = [this.#local, this.#name];
    const { definition, replace, compare } = this.#options;
    const found = await local.store.find(name, options);
    const { driver = "local", options: driverOptions = {} } = found ?? definition;
    const kind = storageKind({ name: driver, options: driverOptions });
    if (kind === "memory")
      throw new ApiError(
        "invalid",
        `The ${this.#label} is in memory and starts empty every time, so it cannot be filled. Use a volume on disk.`,
      );
    const isIncomplete = local.isIncomplete(name);
    // The remains of an interrupted copy can be deleted at once, because its original exists.
    if (
      kind === "engine" &&
      !local.isPooled(name) &&
      (found === undefined || (isIncomplete && compare))
    ) {
      if (found !== undefined) await local.erase(name, options);
      return await this.#fillNew(found ? this.#definitionOf(found) : definition, options);
    }
    const volume = found ?? (await local.store.create(definition, options));
    const mustErase = await hasEntries(local.store.read(name, options));
    if (mustErase && kind !== "engine") {
      throw new ApiError(
        "conflict",
        `The ${this.#label} has files that the container engine does not manage. Delete them at their source first.`,
      );
    }
    if (mustErase && !replace && !isIncomplete) {
      throw new ApiError(
        "conflict",
        `The ${this.#label} is not empty. To replace its files, add --replace.`,
      );
    }
    await this.#fillExisting(volume, { mustErase, ...options });
  }

  async #fillNew(definition: VolumeDefinition, options: Abortable): Promise<void> {
    const [deps, local, name] = [this.#deps, this.#local, this.#name];
    const { archive, compare } = this.#options;
    // After an earlier import has deleted the data, only the mark may keep tasks from starting empty.
    const keepsMark = local.isIncomplete(name) && !compare;
    await local.markIncomplete(name);
    try {
      await local.store.create(definition, options);
      await local.store.write(name, compare ? archive : this.#expected.record(archive), options);
      this.#checkArchive(undefined);
      await this.#verify(options);
    } catch (error) {
      await local.store.remove(name, deps).then(
        () => (keepsMark ? undefined : local.markComplete(name)),
        (cause: unknown) =>
          deps.logger.warn(
            { volume: name, reason: messageOf(cause) },
            "failed to remove incomplete volume; remove it manually, or repeat the copy or import",
          ),
      );
      throw error;
    }
    await local.markComplete(name);
  }

  async #fillExisting(
    volume: Volume,
    { mustErase, ...options }: Abortable & { readonly mustErase: boolean },
  ): Promise<void> {
    const [deps, local, name] = [this.#deps, this.#local, this.#name];
    const { content } = deps;
    const archive = prefixTarEntries(".", this.#expected.record(this.#options.archive));
    const { digest, size } = await content.put(archive, options);
    await using staged = new AsyncDisposableStack();
    staged.defer(() => content.drop(digest));
    staged.use(content.hold([digest]));
    this.#options.report({ step: "checking" });
    const before = mustErase ? await this.#readIfPossible(options) : new ArchiveInventory();
    this.#checkArchive(before);
    if (mustErase) await this.#testImport(() => content.read(digest), options);
    options.signal.throwIfAborted();
    // The following steps cannot be undone, so they continue if the client disconnects.
    if (local.isPooled(name)) await local.empty(volume, size, deps);
    else if (mustErase) await this.#recreate(volume, before);
    else await local.markIncomplete(name);
    await local.store.write(name, content.read(digest), deps);
    await this.#verify(deps);
    await local.markComplete(name);
  }

  /** Verifies on a scratch volume that the engine can unpack this archive and has space for it. */
  async #testImport(archive: () => AsyncIterable<Uint8Array>, options: Abortable): Promise<void> {
    const { store } = this.#local;
    // A fixed name, so that the next attempt removes what a crash has left.
    const name = `skein-import-${hash("sha256", `${this.#deps.self} ${this.#name}`).slice(0, 12)}`;
    await store.remove(name, options);
    try {
      await store.create({ name }, options);
      await store.write(name, archive(), options);
      await this.#readBack(name, options);
    } catch (error) {
      await store.remove(name, this.#deps).catch(() => undefined);
      const { code, message } = asApiError(error);
      throw new ApiError(
        code,
        `The ${this.#label} is unchanged, because a test import into a scratch volume failed. ${message}`,
      );
    }
    await store.remove(name, this.#deps);
  }

  async #recreate(volume: Volume, before: ArchiveInventory | undefined): Promise<void> {
    const [deps, local, name] = [this.#deps, this.#local, this.#name];
    const wasComplete = !local.isIncomplete(name);
    await local.removeExitedContainers(name, deps);
    await local.markIncomplete(name);
    try {
      await local.store.remove(name, deps);
    } catch (error) {
      const after = await this.#readIfPossible(deps);
      if (wasComplete && before && after && !before.findMismatch(after))
        await local.markComplete(name);
      throw error;
    }
    await local.store.create(this.#definitionOf(volume), deps);
  }

  /** `before` is undefined if the volume is missing or unreadable. */
  #checkArchive(before: ArchiveInventory | undefined): void {
    if (this.#options.force || this.#options.compare) return;
    const { state, self } = this.#deps;
    const replacesData = locationsOfVolume(state.get(), this.#name).some(
      ({ hasData, lost, nodeId }) => hasData && (lost || nodeId !== self || before === undefined),
    );
    const refusal = (cause: string) =>
      new ApiError("conflict", `Nothing was imported: ${cause}. To import it anyway, add --force.`);
    if (!this.#expected.hasFiles && (before?.hasFiles || replacesData)) {
      throw refusal(`the archive has no files, and would replace the data of ${this.#label}`);
    }
    if (!before?.hasFiles) return;
    const [present, top] = [before.namesAt(0), this.#expected.namesAt(0)];
    if (!present.isDisjointFrom(top)) return;
    if (top.size === 1 && !present.isDisjointFrom(this.#expected.namesAt(1))) {
      throw refusal(
        `the archive has the files of ${this.#label} one level too deep, in ${[...top]}/. Create it from inside that directory`,
      );
    }
    this.#options.report({
      warning: `the archive has none of the files that ${this.#label} had. Check that it is the right archive`,
    });
  }

  async #verify(options: Abortable): Promise<void> {
    const { compare, report } = this.#options;
    report({ step: "checking" });
    await (compare?.(options) ?? this.#readBack(this.#name, options));
  }

  async #readBack(name: string, options: Abortable): Promise<void> {
    const path = this.#expected.findMismatch(
      await ArchiveInventory.of(this.#local.store.read(name, options)),
    );
    if (path === undefined) return;
    throw new ApiError(
      "conflict",
      `The container engine of ${this.#local.node} did not store ${path} as the archive has it. Check the engine's log and its disk.`,
    );
  }

  /** Damaged data must not prevent the import of its backup. */
  #readIfPossible(options: Abortable): Promise<ArchiveInventory | undefined> {
    return ArchiveInventory.of(this.#local.store.read(this.#name, options)).catch(() => undefined);
  }

  /** A volume that the cluster did not create stays foreign. */
  #definitionOf(volume: Volume): VolumeDefinition {
    return { ...volume, isForeign: !this.#local.isOwn(volume) };
  }
}
