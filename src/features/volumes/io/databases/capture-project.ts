// Captures the data in use that a project has on this node, so that it agrees with that of the
// other nodes. See docs/design/storage.md.

import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { stagedCopiesPath } from "../../../../node/paths.ts";
import { pauseLimitMs } from "../../pause-together.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import {
  type Capture,
  type CaptureOptions,
  DatabaseCapture,
  describeInPlace,
} from "./capture-databases.ts";
import { type Copier, findPauseRefusal } from "./copy-paused.ts";
import type { LinkHistory } from "./ctime-log.ts";
import {
  groupDatabases,
  type InspectedData,
  inspectLiveData,
  listOtherData,
} from "./group-databases.ts";
import { type LinkedFiles, linkFiles } from "./link-files.ts";
import { type LiveData, listWritingContainers } from "./live-data.ts";
import { isSmall } from "./sqlite-overlay.ts";
import { type StagedCopy, stageFiles } from "./staging.ts";
import type { Tree } from "./walk-tree.ts";

export type ProjectData = LiveData & { readonly histories: Map<string, LinkHistory> };
export type PartCapture = Capture & Pick<BackupView, "consistency">;

/** Each takes a thread until the instant. More databases are copied in turn, and more files read in place. */
const maxThreadsPerKind = 8;

export class ProjectCapture {
  readonly #deps: VolumeDeps;
  readonly #options: CaptureOptions;
  #given: readonly ProjectData[] = [];
  #all: readonly InspectedData[] = [];
  #databases: readonly DatabaseCapture[] = [];
  #others: readonly InspectedData[] = [];
  /** The one copy of all the other data that is small. */
  #small: { readonly staged: StagedCopy; readonly volumes: readonly string[] } | undefined;
  /** By volume. Undefined if its files cannot be linked. */
  readonly #links = new Map<string, LinkedFiles | undefined>();

  constructor(deps: VolumeDeps, options: CaptureOptions) {
    this.#deps = deps;
    this.#options = options;
  }

  /** Returns how many parts of the data change independently, and so could disagree. */
  async inspect(all: readonly ProjectData[]): Promise<number> {
    const [deps, options] = [this.#deps, this.#options];
    this.#given = all;
    this.#all = await Array.fromAsync(all, (data) => inspectLiveData(deps, data, options));
    const groups = groupDatabases(deps, this.#all);
    this.#others = listOtherData(this.#all, groups);
    this.#databases = await Array.fromAsync(groups, (group) =>
      DatabaseCapture.open(deps, group, options),
    );
    return groups.length + this.#others.length + this.#listBesideSqlite().length;
  }

  /** From now until {@link finish}, a file that is deleted stays in the backup. */
  async keepDeleted(): Promise<void> {
    await this.#dropSmall();
    await this.#linkUncopied();
    for (const links of this.#links.values()) links?.keepDeleted();
  }

  /** Makes the first passes. Returns undefined if no common pause can be enough. */
  async stage(): Promise<readonly Copier[] | undefined> {
    if (this.#databases.length > maxThreadsPerKind) return undefined;
    if (this.#others.some(({ hasDump }) => hasDump)) return undefined;
    const copiers: Copier[] = [];
    for (const database of this.#databases) {
      const staged = await database.stage();
      if (staged === undefined) return undefined;
      copiers.push(staged);
    }
    await this.#stageSmall();
    await this.#linkUncopied();
    const links = [...this.#links.values()].filter((each) => each !== undefined);
    for (const { listContainers } of links) {
      const writers = await listContainers(this.#options).catch(() => undefined);
      if (writers === undefined || findPauseRefusal(this.#deps, writers)) return undefined;
    }
    return [...copiers, ...(this.#small ? [this.#small.staged] : []), ...links];
  }

  /** Gives each database an instant of its own, if there was no common one. */
  async captureDatabases(): Promise<void> {
    for (const database of this.#databases) await database.captureAlone();
  }

  /** `isInstant` says that the copies are from one instant with all other data of the project. */
  async finish(isInstant: boolean): Promise<ReadonlyMap<string, PartCapture>> {
    const captures = new Map<string, PartCapture>();
    for (const data of this.#all) captures.set(data.volume, describeInPlace(data));
    const amend = (volume: string, change: Partial<PartCapture>) =>
      captures.set(volume, { isIdle: false, ...captures.get(volume), ...change });
    const links = await this.#finishLinks();
    for (const { volume } of this.#others) {
      const linked = links.get(volume);
      if (linked) amend(volume, { ...linked, isLinked: true, consistency: "ordered" });
    }
    const small = await this.#finishSmall();
    for (const volume of small?.volumes ?? []) {
      const copy = small && { base: small.staged.baseOf(volume), signal: small.staged.signal };
      amend(volume, { ...(copy && { copy }), consistency: "instant" });
    }
    const besideSqlite = this.#listBesideSqlite().map(([volume]) => volume);
    for (const database of this.#databases) {
      const wasDumped = database.isDumped;
      const own = await database.finish(
        (volume, root) => (links.get(volume)?.copy.base ?? "") + root,
      );
      for (const [volume, capture] of own) {
        const linked = capture.copy && links.get(volume);
        const hasLiveFiles = besideSqlite.includes(volume) && linked === undefined;
        const isExact = isInstant && !database.isDumped && !besideSqlite.includes(volume);
        // A dump in place of a copy that could not be finished is later than the files.
        const agrees = database.isDumped === wasDumped && !hasLiveFiles;
        const consistency = isExact ? "instant" : "ordered";
        captures.set(volume, { ...linked, ...capture, ...(agrees && { consistency }) });
      }
    }
    return captures;
  }

  /** The volumes of which only the SQLite files are copied. */
  #listBesideSqlite(): readonly (readonly [string, readonly Tree[]])[] {
    const volumes = this.#databases.flatMap((database) => [...database.volumes]);
    return volumes.filter(([, trees]) => trees.some(({ only }) => only));
  }

  async #stageSmall(): Promise<void> {
    const [deps, options] = [this.#deps, this.#options];
    const volumes = new Map<string, readonly Tree[]>();
    for (const data of this.#others.filter(({ volume }) => !this.#links.has(volume))) {
      const trees = listTrees(data) ?? [];
      const sizes = await Array.fromAsync(trees, ({ root }) => isSmall(root, options));
      if (trees.length > 0 && sizes.every(Boolean)) volumes.set(data.volume, trees);
    }
    const members = this.#others.filter(({ volume }) => volumes.has(volume));
    if (members[0] === undefined) return;
    options.onStep?.("staging", members[0].volume);
    const request = {
      ...this.#describe(members),
      volumes,
      limitMs: pauseLimitMs,
      isOptional: true,
    };
    const staged = await this.#orWarn(members, () => stageFiles(deps, request, options));
    if (staged) this.#small = { staged: options.held.use(staged), volumes: [...volumes.keys()] };
  }

  async #finishSmall() {
    const small = this.#small;
    if (small === undefined) return undefined;
    const members = this.#others.filter(({ volume }) => small.volumes.includes(volume));
    const finished = await this.#orWarn(members, () => small.staged.finish().then(() => small));
    if (finished === undefined) await this.#dropSmall();
    return finished;
  }

  async #dropSmall(): Promise<void> {
    await this.#small?.staged[Symbol.asyncDispose]();
    this.#small = undefined;
  }

  async #linkUncopied(): Promise<void> {
    const uncopied = this.#others.filter(({ volume }) => !this.#small?.volumes.includes(volume));
    for (const data of uncopied) await this.#link(data.volume, listTrees(data));
    for (const [volume, trees] of this.#listBesideSqlite()) await this.#link(volume, trees);
  }

  async #link(volume: string, trees: readonly Tree[] | undefined): Promise<void> {
    const [deps, options] = [this.#deps, this.#options];
    const data = this.#given.find((each) => each.volume === volume);
    if (data === undefined || trees === undefined) return;
    if (this.#links.has(volume) || this.#links.size === maxThreadsPerKind) return;
    options.onStep?.("staging", volume);
    const request = {
      ...this.#describe([data]),
      trees: trees.map(({ root, only }) => ({ root, except: only })),
      histories: data.histories,
    };
    const links = await this.#orWarn([data], () => linkFiles(deps, request, options));
    this.#links.set(volume, options.held.use(links));
  }

  async #finishLinks() {
    const { signal } = this.#options;
    const finished = new Map<string, Required<Pick<Capture, "copy" | "ignoresCtime">>>();
    for (const [volume, links] of this.#links) {
      const result = links && (await this.#orWarn([{ volume }], links.finish));
      if (links === undefined || result === undefined) continue;
      finished.set(volume, {
        copy: { base: links.base, signal },
        ignoresCtime: !result.needsCtime,
      });
    }
    return finished;
  }

  #describe(members: readonly LiveData[]) {
    return {
      parent: stagedCopiesPath(this.#deps.dataDirectory),
      listContainers: (options: Abortable) => listWritingContainers(this.#deps, members, options),
    };
  }

  /** Files that belong to no database can still be read in place. */
  async #orWarn<Result>(
    members: readonly Pick<LiveData, "volume">[],
    step: () => Promise<Result>,
  ): Promise<Result | undefined> {
    try {
      return await step();
    } catch (error) {
      this.#options.signal.throwIfAborted();
      const fields = { volumes: members.map(({ volume }) => volume), cause: messageOf(error) };
      this.#deps.logger.warn(fields, "cannot copy or link files for a backup");
      return undefined;
    }
  }
}

/** Undefined if only the engine can read some. */
function listTrees({ parts }: LiveData): readonly Tree[] | undefined {
  const roots = parts.flatMap(({ path }) => path ?? []);
  return roots.length === parts.length ? roots.map((root) => ({ root })) : undefined;
}
