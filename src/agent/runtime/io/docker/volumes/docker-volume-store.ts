// The `VolumeStore` for Docker and Podman.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { stat } from "node:fs/promises";
import { Readable } from "node:stream";
import { promisify } from "node:util";
import { z } from "zod";
import { type Abortable, codeOf, type NodeId } from "../../../../../lib/index.ts";
import { longestTimerMs } from "../../../../../lib/io/system.ts";
import {
  type MountSpec,
  redactMountPasswords,
  storageKind,
} from "../../../../../model/spec/index.ts";
import { containerLabels } from "../../../container-labels.ts";
import { RuntimeError } from "../../../errors.ts";
import type {
  ProbeOptions,
  ReadOptions,
  StorageState,
  Volume,
  VolumeDefinition,
  VolumeStore,
  VolumeUser,
} from "../../../volume-store.ts";
import { probePath } from "../../path-probe.ts";
import {
  type DockerEngine,
  engineStatusOf,
  extractEngineMessage,
  ignoreStatus,
} from "../docker-engine.ts";
import { buildMountSettings } from "./docker-mounts.ts";
import { HelperContainers, helperContainerLabel } from "./helper-containers.ts";
import { HostPaths } from "./host-paths.ts";
import { canPackVolume, packDirectory } from "./pack-directory.ts";
import { openPodmanExport, restoreRootOwner, toDockerLayout } from "./podman-archives.ts";
import { DockerSupersededVolumes } from "./superseded-volumes.ts";
import { prefixTarEntries } from "./tar-entries.ts";
import type { TarEntry } from "./tar-parser.ts";
import { directoryOf, isMovedAside } from "./volume-directory.ts";
import { VolumeKeeper } from "./volume-keeper.ts";

/** The directory at which a helper container mounts the volume. */
const mountDir = "volume";
/** Deleting millions of files is slow. */
const removalTimeoutMs = 30 * 60_000;
const usageQuery = { type: "volume", verbose: true };
const measureTimeoutMs = 10_000;

const stringMapSchema = z.record(z.string(), z.string()).nullish();
const volumeSchema = z.object({
  Name: z.string(),
  Driver: z.string(),
  Options: stringMapSchema,
  Labels: stringMapSchema,
  Mountpoint: z.string().default(""),
});
const sizesSchema = z.array(
  z.object({ Name: z.string(), UsageData: z.object({ Size: z.number() }) }),
);
/** The first form replaces the second in API 1.52. */
const usageSchema = z.union([
  z
    .object({ VolumeUsage: z.object({ Items: sizesSchema }) })
    .transform((all) => all.VolumeUsage.Items),
  z.object({ Volumes: sizesSchema }).transform((all) => all.Volumes),
]);

export class DockerVolumeStore implements VolumeStore {
  readonly superseded: DockerSupersededVolumes = new DockerSupersededVolumes({
    list: (options) => this.#listAll(options),
    find: (name, options) => this.#inspect(name, options),
    create: (definition, options) => this.#createNew(definition, options),
    remove: (name, options) => this.remove(name, options),
    users: (options) => this.users(options),
  });
  readonly #engine: DockerEngine;
  readonly #helpers: HelperContainers;
  readonly #keeper: VolumeKeeper;
  readonly #paths = new HostPaths((path, options) => this.hasPath(path, options));
  readonly #owner: { readonly nodeId: NodeId; readonly clusterId: string };

  constructor(
    engine: DockerEngine,
    owner: { readonly nodeId: NodeId; readonly clusterId: string },
  ) {
    this.#engine = engine;
    this.#helpers = new HelperContainers(engine, owner.nodeId);
    this.#keeper = new VolumeKeeper(engine, owner, (options) => this.list(options));
    this.#owner = owner;
  }

  async list(callOptions: Abortable): Promise<readonly Volume[]> {
    return (await this.#listAll(callOptions)).flatMap((volume) => withMarks(volume) ?? []);
  }

  async #listAll(callOptions: Abortable): Promise<readonly Volume[]> {
    const { Volumes } = await this.#engine.call(
      "Cannot list volumes",
      (abortSignal) => this.#engine.docker.listVolumes({ abortSignal }),
      callOptions,
    );
    return (Volumes ?? []).map(parseVolume);
  }

  async find(name: string, callOptions: Abortable): Promise<Volume | undefined> {
    const volume = await this.#inspect(name, callOptions);
    return volume && withMarks(volume);
  }

  async #inspect(name: string, callOptions: Abortable): Promise<Volume | undefined> {
    return await this.#engine
      .call(`Cannot inspect volume ${name}`, () => this.#getVolume(name).inspect(), callOptions)
      .then(parseVolume, ignoreStatus(404));
  }

  async users(callOptions: Abortable): Promise<readonly VolumeUser[]> {
    const errorPrefix = "Cannot list the containers that use volumes";
    const containers = await this.#engine.listContainers(errorPrefix, { all: true }, callOptions);
    return containers.flatMap(({ Id, Names, State, Labels, Mounts }) => {
      if (Labels[helperContainerLabel] !== undefined) return [];
      const user = {
        containerId: Id,
        name: Names[0]?.slice(1) ?? Id,
        isRunning: ["running", "paused", "restarting"].includes(State),
        isOwn: Labels[containerLabels.nodeId] === this.#owner.nodeId,
      };
      return Mounts.flatMap(({ Name, Destination }) =>
        Name ? [{ ...user, labels: Labels, volume: Name, target: Destination }] : [],
      );
    });
  }

  async size(name: string, { signal }: Abortable): Promise<number | undefined> {
    const volume = await this.find(name, { signal });
    if (volume && isMovedAside(volume)) return await measure(volume.mountpoint, { signal });
    const options = { signal, timeoutMs: measureTimeoutMs };
    // Older engines measure everything that they store, and allow only one such request at a time.
    const usage = await this.#engine
      .call(
        "Cannot measure volumes",
        (abortSignal) => this.#engine.dial("/system/df?", { options: usageQuery, abortSignal }),
        options,
      )
      .catch(() => signal.throwIfAborted());
    const found = usageSchema.safeParse(usage).data?.find(({ Name }) => Name === name);
    return found === undefined || found.UsageData.Size < 0 ? undefined : found.UsageData.Size;
  }

  async create(definition: VolumeDefinition, callOptions: Abortable): Promise<Volume> {
    const existing = await this.#inspect(definition.name, callOptions);
    if (existing !== undefined) {
      const volume = withMarks(existing);
      if (volume !== undefined) return volume;
      await this.superseded.releasePlaceholder(definition.name, callOptions);
      const reinstated = await this.find(definition.name, callOptions);
      if (reinstated !== undefined) return reinstated;
    }
    return await this.#createNew(definition, callOptions);
  }

  async #createNew(definition: VolumeDefinition, callOptions: Abortable): Promise<Volume> {
    const { name, driver = "local", options = {}, labels } = definition;
    const clusterLabels = { [containerLabels.clusterId]: this.#owner.clusterId };
    const Labels = { ...(!definition.isForeign && clusterLabels), ...labels };
    const _body = { Name: name, Driver: driver, DriverOpts: options, Labels };
    await this.#engine
      .call(
        `Cannot create volume ${name}`,
        (abortSignal) => {
          // Pass the body separately, or the client would also encode the driver options in the
          // query string.
          const request = { _query: {}, _body, abortSignal };
          return this.#engine.docker.createVolume(request);
        },
        callOptions,
      )
      .catch((error: unknown) => {
        if (engineStatusOf(error) !== 404) return throwRedacted(error, options);
        const summary = `This node's engine has no driver ${driver} for the volume ${name}`;
        const remedy = "Install it with `docker plugin install`";
        throw new RuntimeError("invalid_request", `${summary}. ${remedy}.`, {
          details: { summary, remedy, isNodeSpecific: true },
        });
      });
    return await this.#require(name, callOptions);
  }

  async probe(source: string, callOptions: ProbeOptions): Promise<StorageState | undefined> {
    if (source.startsWith("/")) return await this.#paths.probe(source, callOptions);
    const volume = await this.find(source, callOptions);
    if (volume === undefined) return undefined;
    // Other kinds have their files at the mount point only while a container runs.
    if (storageKind({ name: volume.driver, options: volume.options }) !== "engine") return {};
    const found = await probePath(volume.mountpoint, callOptions);
    if (found === undefined || found === "denied" || found.identity === undefined) return {};
    return { ...found, ...(volume.isSuperseded && { isSuperseded: true }) };
  }

  async hasPath(source: string, { signal }: Abortable): Promise<boolean> {
    signal.throwIfAborted();
    // Podman creates the missing source of a mount, so it cannot be asked.
    if (await this.#engine.isPodman({ signal }))
      return await stat(source).then(
        () => true,
        (error: unknown) => codeOf(error) === "EACCES",
      );
    const Mounts = buildMountSettings(
      [{ kind: "bind", source, target: `/${mountDir}`, readOnly: true }],
      [],
    );
    try {
      await using _helper = await this.#helpers.open(`Cannot check whether ${source} exists`, {
        Mounts,
      });
      return true;
    } catch (error) {
      if (/path does not exist|no such file/.test(extractEngineMessage(error))) return false;
      throw error;
    }
  }

  async makePath(path: string, callOptions: Abortable): Promise<void> {
    const errorPrefix = `Cannot create directory ${path}`;
    // With the legacy `Binds` syntax, the engine creates a missing source on first access.
    await using helper = await this.#helpers.open(errorPrefix, { Binds: [`${path}:/${mountDir}`] });
    const access = (abortSignal: AbortSignal) =>
      helper.container.getArchive({ path: `/${mountDir}`, abortSignal });
    (await this.#engine.stream(errorPrefix, access, callOptions)).destroy();
  }

  async keep(names: readonly string[], callOptions: Abortable): Promise<void> {
    await this.#keeper.keep(names, callOptions);
  }

  async remove(name: string, { signal }: Abortable): Promise<void> {
    await this.#helpers.sweep();
    using _released = await this.#keeper.release(name, { signal });
    const remove = () => this.#getVolume(name).remove();
    const options = { signal, timeoutMs: removalTimeoutMs };
    await this.#engine
      .call(`Cannot remove volume ${name}`, remove, options)
      .catch(ignoreStatus(404));
  }

  async *read(name: string, { path, copy, signal }: ReadOptions): AsyncGenerator<Uint8Array> {
    const errorPrefix = `Cannot read volume ${name}`;
    await using helper = await this.#open(errorPrefix, name, { copy, signal });
    // The helper still keeps the engine from removing the volume meanwhile.
    if (path === undefined && (await this.#mayPack(helper.volume, { signal })))
      return yield* packDirectory(errorPrefix, helper.mountpoint, { signal });
    const isNative =
      path === undefined && !helper.isMoved && (await this.#engine.isPodman({ signal }));
    const native = isNative
      ? await openPodmanExport(this.#engine, name, { signal }).catch((error: unknown) =>
          throwRedacted(error, helper.options),
        )
      : undefined;
    const stream =
      native ??
      (await this.#engine
        .stream(
          errorPrefix,
          (abortSignal) =>
            helper.container.getArchive({ path: `/${mountDir}/${path ?? "."}`, abortSignal }),
          { signal },
        )
        .catch((error: unknown) => throwRedacted(error, helper.options)));
    try {
      yield* native ? toDockerLayout(stream, helper.mountpoint) : stream;
    } catch (cause) {
      signal.throwIfAborted();
      throw new RuntimeError(
        "engine_unreachable",
        `${errorPrefix}: the engine ended the transfer early. Check its log, then try again.`,
        { cause },
      );
    } finally {
      stream.destroy();
    }
  }

  async #mayPack(volume: Volume, options: Abortable): Promise<boolean> {
    return !(await this.#engine.isPodman(options)) && (await canPackVolume(volume));
  }

  async write(
    name: string,
    archive: AsyncIterable<Uint8Array>,
    callOptions: Abortable,
  ): Promise<void> {
    const errorPrefix = `Cannot write to volume ${name}`;
    await using helper = await this.#open(errorPrefix, name, callOptions);
    // Docker ignores the entry for the target directory and rejects symlinks that point outside it,
    // so extract from its parent. Podman cannot reach the volume from there.
    const onPodman = await this.#engine.isPodman(callOptions);
    const [path, prefix] = onPodman ? [`/${mountDir}`, "."] : ["/", mountDir];
    let root: TarEntry | undefined;
    const entries = prefixTarEntries(prefix, archive, (entry) => {
      root = entry;
    });
    const input = Readable.from(entries, { objectMode: false });
    const failed = new AbortController();
    input.on("error", (error) => failed.abort(error));
    try {
      await this.#engine.call(
        errorPrefix,
        (abortSignal) => helper.container.putArchive(input, { path, abortSignal }),
        { signal: AbortSignal.any([callOptions.signal, failed.signal]), timeoutMs: longestTimerMs },
      );
    } catch (error) {
      throwRedacted(error, helper.options);
    } finally {
      input.destroy();
    }
    if (onPodman && root !== undefined) await restoreRootOwner(helper.mountpoint, root);
    const isBound = storageKind({ name: "local", options: helper.options }) === "directory";
    await flush((isBound && helper.options["device"]) || helper.mountpoint, callOptions);
  }

  async #open(errorPrefix: string, source: string, { copy, signal }: ReadOptions) {
    const volume = await this.#require(source, { signal }); // Otherwise the engine would create it.
    const { options } = volume;
    const mountpoint = copy ?? volume.mountpoint;
    const isMoved = copy !== undefined || isMovedAside(volume);
    const target = `/${mountDir}`;
    const mount: MountSpec = isMoved
      ? { kind: "bind", source: mountpoint, target, readOnly: true }
      : { kind: "volume", source, target, readOnly: false, noCopy: true };
    const Mounts = buildMountSettings([mount], []);
    const helper = await this.#helpers.open(errorPrefix, { Mounts });
    return { ...helper, volume, options, mountpoint, isMoved };
  }

  async #require(name: string, callOptions: Abortable): Promise<Volume> {
    const volume = await this.find(name, callOptions);
    if (volume !== undefined) return volume;
    throw new RuntimeError(
      "not_found",
      `Volume ${name} not found on this node. To see where volumes are: skein volume ls`,
    );
  }

  /** Validates the name, because it becomes part of a request path. */
  #getVolume(name: string) {
    if (name !== "" && !name.split("/").some((part) => /^\.\.?$/.test(part))) {
      return this.#engine.docker.getVolume(encodeURIComponent(name));
    }
    throw new RuntimeError(
      "invalid_request",
      `"${name}" is not a valid volume name. To list volumes: skein volume ls`,
    );
  }
}

/**
 * The engine does not sync its writes. If its filesystem is not visible, this syncs all
 * filesystems.
 */
async function flush(mountpoint: string, { signal }: Abortable): Promise<void> {
  await promisify(execFile)("sync", existsSync(mountpoint) ? ["-f", mountpoint] : [], { signal });
}

/**
 * Rethrows without passwords: engines echo the options of a volume that they cannot create or
 * mount.
 */
function throwRedacted(error: unknown, options: Volume["options"]): never {
  if (!(error instanceof RuntimeError)) throw error;
  throw new RuntimeError(error.code, redactMountPasswords(error.message, options));
}

function parseVolume(response: unknown): Volume {
  const { Name, Driver, Options, Labels, Mountpoint: mountpoint } = volumeSchema.parse(response);
  return { name: Name, driver: Driver, options: Options ?? {}, labels: Labels ?? {}, mountpoint };
}

/** Undefined for a placeholder. */
function withMarks(volume: Volume): Volume | undefined {
  const directory = directoryOf(volume);
  if (directory === undefined) return volume;
  return directory.isPlaceholder() ? undefined : directory.describe();
}

/** Undefined if it fails or takes too long, as with the engine's own measurement. */
async function measure(directory: string, { signal }: Abortable): Promise<number | undefined> {
  const options = { signal, timeout: measureTimeoutMs };
  const result = await promisify(execFile)("du", ["-sb", `${directory}/.`], options).catch(() =>
    signal.throwIfAborted(),
  );
  return result ? Number.parseInt(result.stdout, 10) : undefined;
}
