// The `VolumeStore` for Docker and Podman.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { Readable } from "node:stream";
import { promisify } from "node:util";
import { z } from "zod";
import type { Abortable, NodeId } from "../../../../../lib/index.ts";
import { longestTimerMs } from "../../../../../lib/io/system.ts";
import { storageKind, withoutPasswords } from "../../../../../model/spec/index.ts";
import { containerLabels } from "../../../container-labels.ts";
import { RuntimeError } from "../../../errors.ts";
import type {
  ProbeOptions,
  StorageState,
  Volume,
  VolumeDefinition,
  VolumeStore,
  VolumeUser,
} from "../../../volume-store.ts";
import { probePath } from "../../path-probe.ts";
import { type DockerEngine, engineReasonOf, engineStatusOf } from "../docker-engine.ts";
import { DockerHatches, hatchLabel } from "./docker-hatches.ts";
import { mountSettings } from "./docker-mounts.ts";
import { HostPaths } from "./host-paths.ts";
import { inDockerLayout, isPodman, openPodmanExport, restoreRootOwner } from "./podman-archives.ts";
import { movedInto, type TarEntry } from "./tar-entries.ts";

/** The directory at which a helper container mounts the volume. */
const folder = "volume";
/** Deleting millions of files is slow. */
const removalTimeoutMs = 30 * 60_000;
const countTimeoutMs = 10_000;

const texts = z.record(z.string(), z.string()).nullish();
const volumeSchema = z.object({
  Name: z.string(),
  Driver: z.string(),
  Options: texts,
  Labels: texts,
  Mountpoint: z.string().default(""),
});
const usageSchema = z.object({
  Volumes: z.array(z.object({ Name: z.string(), UsageData: z.object({ Size: z.number() }) })),
});

export class DockerVolumeStore implements VolumeStore {
  readonly #engine: DockerEngine;
  readonly #hatches: DockerHatches;
  readonly #paths = new HostPaths((path, options) => this.hasPath(path, options));
  readonly #owner: { readonly nodeId: NodeId; readonly clusterId: string };
  #knownAsPodman: boolean | undefined;

  constructor(
    engine: DockerEngine,
    owner: { readonly nodeId: NodeId; readonly clusterId: string },
  ) {
    this.#engine = engine;
    this.#hatches = new DockerHatches(engine, owner.nodeId);
    this.#owner = owner;
  }

  async list(wanted: Abortable): Promise<readonly Volume[]> {
    const { Volumes } = await this.#engine.call(
      "Cannot list volumes",
      (abortSignal) => this.#engine.docker.listVolumes({ abortSignal }),
      wanted,
    );
    return (Volumes ?? []).map(volumeOf);
  }

  async find(name: string, wanted: Abortable): Promise<Volume | undefined> {
    try {
      const what = `Cannot inspect volume ${name}`;
      return volumeOf(await this.#engine.call(what, () => this.#named(name).inspect(), wanted));
    } catch (error) {
      if (engineStatusOf(error) === 404) return undefined;
      throw error;
    }
  }

  async users(wanted: Abortable): Promise<readonly VolumeUser[]> {
    const containers = await this.#engine.call(
      "Cannot list the containers that use volumes",
      (abortSignal) => this.#engine.docker.listContainers({ all: true, abortSignal }),
      wanted,
    );
    return containers.flatMap(({ Id, Names, State, Labels, Mounts }) => {
      if (Labels[hatchLabel] !== undefined) return [];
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
    const how = { signal, timeoutMs: countTimeoutMs };
    // The engine measures everything that it stores, and older versions allow only one such request
    // at a time.
    const usage = await this.#engine
      .call("Cannot measure volumes", () => this.#engine.docker.df(), how)
      .catch(() => signal.throwIfAborted());
    const found = usageSchema.safeParse(usage).data?.Volumes.find(({ Name }) => Name === name);
    return found === undefined || found.UsageData.Size < 0 ? undefined : found.UsageData.Size;
  }

  async create(definition: VolumeDefinition, wanted: Abortable): Promise<Volume> {
    const { name, driver = "local", options = {}, labels } = definition;
    const earlier = await this.find(name, wanted);
    if (earlier !== undefined) return earlier;
    const ours = { [containerLabels.clusterId]: this.#owner.clusterId };
    const Labels = { ...(!definition.isForeign && ours), ...labels };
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
        wanted,
      )
      .catch((error: unknown) => {
        if (engineStatusOf(error) !== 404) return failDiscreetly(error, options);
        const summary = `This node's engine has no driver ${driver} for the volume ${name}`;
        const remedy = "Install it with `docker plugin install`";
        throw new RuntimeError("invalid_request", `${summary}. ${remedy}.`, {
          details: { summary, remedy, isNodeSpecific: true },
        });
      });
    return await this.#require(name, wanted);
  }

  async probe(source: string, wanted: ProbeOptions): Promise<StorageState | undefined> {
    if (source.startsWith("/")) return await this.#paths.probe(source, wanted);
    const volume = await this.find(source, wanted);
    if (volume === undefined) return undefined;
    // Other kinds have their files at the mount point only while a container runs.
    if (storageKind({ name: volume.driver, options: volume.options }) !== "engine") return {};
    const found = await probePath(volume.mountpoint, wanted);
    return found === undefined || found === "denied" || found.identity === undefined ? {} : found;
  }

  async hasPath(source: string, { signal }: Abortable): Promise<boolean> {
    signal.throwIfAborted();
    const Mounts = mountSettings(
      [{ kind: "bind", source, target: `/${folder}`, readOnly: true }],
      [],
    );
    try {
      await using _hatch = await this.#hatches.open(`Cannot check whether ${source} exists`, {
        Mounts,
      });
      return true;
    } catch (error) {
      if (/path does not exist|no such file/.test(engineReasonOf(error))) return false;
      throw error;
    }
  }

  async makePath(path: string, wanted: Abortable): Promise<void> {
    const what = `Cannot create directory ${path}`;
    // With the legacy `Binds` syntax, the engine creates a missing source on first access.
    await using hatch = await this.#hatches.open(what, { Binds: [`${path}:/${folder}`] });
    const look = (abortSignal: AbortSignal) =>
      hatch.container.getArchive({ path: `/${folder}`, abortSignal });
    (await this.#engine.stream(what, look, wanted)).destroy();
  }

  async remove(name: string, { signal }: Abortable): Promise<void> {
    await this.#hatches.sweep();
    try {
      const what = `Cannot remove volume ${name}`;
      const how = { signal, timeoutMs: removalTimeoutMs };
      await this.#engine.call(what, () => this.#named(name).remove(), how);
    } catch (error) {
      if (engineStatusOf(error) !== 404) throw error;
    }
  }

  async *read(
    name: string,
    { path, signal }: Abortable & { readonly path?: string },
  ): AsyncGenerator<Uint8Array> {
    const what = `Cannot read volume ${name}`;
    await using hatch = await this.#open(what, name, { signal });
    const isNative = path === undefined && (await this.#isPodman({ signal }));
    const native = isNative
      ? await openPodmanExport(this.#engine, name, { signal }).catch((error: unknown) =>
          failDiscreetly(error, hatch.options),
        )
      : undefined;
    const stream =
      native ??
      (await this.#engine
        .stream(
          what,
          (abortSignal) =>
            hatch.container.getArchive({ path: `/${folder}/${path ?? "."}`, abortSignal }),
          { signal },
        )
        .catch((error: unknown) => failDiscreetly(error, hatch.options)));
    try {
      yield* native ? inDockerLayout(stream, hatch.mountpoint) : stream;
    } catch (cause) {
      signal.throwIfAborted();
      throw new RuntimeError(
        "engine_unreachable",
        `${what}: the engine ended the transfer early.`,
        { cause },
      );
    } finally {
      stream.destroy();
    }
  }

  async write(name: string, archive: AsyncIterable<Uint8Array>, wanted: Abortable): Promise<void> {
    const what = `Cannot write to volume ${name}`;
    await using hatch = await this.#open(what, name, wanted);
    // Docker ignores the entry for the target directory and rejects symlinks that point outside it,
    // so extract from its parent. Podman cannot reach the volume from there.
    const onPodman = await this.#isPodman(wanted);
    const [path, prefix] = onPodman ? [`/${folder}`, "."] : ["/", folder];
    let root: TarEntry | undefined;
    const entries = movedInto(prefix, archive, (entry) => {
      root = entry;
    });
    const input = Readable.from(entries, { objectMode: false });
    const failed = new AbortController();
    input.on("error", (error) => failed.abort(error));
    try {
      await this.#engine.call(
        what,
        (abortSignal) => hatch.container.putArchive(input, { path, abortSignal }),
        { signal: AbortSignal.any([wanted.signal, failed.signal]), timeoutMs: longestTimerMs },
      );
    } catch (error) {
      failDiscreetly(error, hatch.options);
    } finally {
      input.destroy();
    }
    if (onPodman && root !== undefined) await restoreRootOwner(hatch.mountpoint, root);
    await flush(hatch.mountpoint, wanted);
  }

  async #isPodman(options: Abortable): Promise<boolean> {
    this.#knownAsPodman ??= await isPodman(this.#engine, options);
    return this.#knownAsPodman;
  }

  async #open(what: string, source: string, wanted: Abortable) {
    const { options, mountpoint } = await this.#require(source, wanted); // Otherwise the engine would create it.
    const mount = { source, target: `/${folder}`, readOnly: false, noCopy: true };
    const Mounts = mountSettings([{ kind: "volume", ...mount }], []);
    return { ...(await this.#hatches.open(what, { Mounts })), options, mountpoint };
  }

  async #require(name: string, wanted: Abortable): Promise<Volume> {
    const volume = await this.find(name, wanted);
    if (volume !== undefined) return volume;
    throw new RuntimeError("not_found", `Volume ${name} not found on this node.`);
  }

  /** Validates the name, because it becomes part of a request path. */
  #named(name: string) {
    if (name !== "" && !name.split("/").some((part) => /^\.\.?$/.test(part))) {
      return this.#engine.docker.getVolume(encodeURIComponent(name));
    }
    throw new RuntimeError("invalid_request", `"${name}" is not a valid volume name.`);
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
function failDiscreetly(error: unknown, options: Volume["options"]): never {
  if (!(error instanceof RuntimeError)) throw error;
  throw new RuntimeError(error.code, withoutPasswords(error.message, options));
}

function volumeOf(answer: unknown): Volume {
  const { Name, Driver, Options, Labels, Mountpoint: mountpoint } = volumeSchema.parse(answer);
  return { name: Name, driver: Driver, options: Options ?? {}, labels: Labels ?? {}, mountpoint };
}
