// Creates, starts and restarts Docker containers.

import type { Container as DockerContainer } from "dockerode";
import { z } from "zod";
import { type Abortable, type Logger, messageOf } from "../../../../../lib/index.ts";
import type { AttachRegistry } from "../../../attach-registry.ts";
import { containerLabels } from "../../../container-labels.ts";
import type { ContainerRequest, ContainerRunOptions } from "../../../container-runtime.ts";
import { resolveUser } from "../../../container-user.ts";
import { RuntimeError } from "../../../errors.ts";
import { withLauncher } from "../../../launcher.ts";
import { isSandbox } from "../../../sandbox.ts";
import type { VolumeStore } from "../../../volume-store.ts";
import {
  AddressError,
  type AddressSetup,
  CapabilitiesError,
  type TaskAddresses,
} from "../address/task-addresses.ts";
import type { WaitVariant } from "../address/wait-program.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";
import { isImageMissing, translateRunError } from "../docker-failures.ts";
import type { DockerImages } from "../images/docker-images.ts";
import { prepareLauncher } from "../programs/file-capabilities.ts";
import { withUmaskLauncher } from "../programs/umask-launcher.ts";
import { startWithClient } from "../streams/docker-attach.ts";
import { type LogLimits, requiredLogLimits } from "../streams/docker-log-limits.ts";
import type { RetainedVolumes } from "../volumes/anonymous-volumes.ts";
import { assertMountsSupported } from "../volumes/docker-mounts.ts";
import { resolveAnonymousVolumes } from "../volumes/resolve-anonymous-volumes.ts";
import type { InspectedContainer } from "./docker-container.ts";
import { buildCreateOptions, type DockerNodeSettings } from "./docker-create.ts";
import type { OwnedDockerContainers } from "./docker-lifecycle.ts";
import type { DockerOrphans } from "./docker-orphans.ts";
import { assertPodmanSupports, preparePodmanMounts } from "./podman-create.ts";

/** Error codes for which recreating the container would not help. */
const nonRetryableCodes = new Set(["port_in_use", "engine_unreachable", "image_not_found"]);

const createdSchema = z.object({ Id: z.string(), Warnings: z.array(z.string()).nullish() });

/** Restarts an exited container if possible, and otherwise creates a new one. */
export class DockerStarter {
  readonly retainedVolumes: RetainedVolumes;
  readonly #engine: DockerEngine;
  readonly #addresses: TaskAddresses;
  readonly #containers: OwnedDockerContainers;
  readonly #images: DockerImages;
  readonly #volumes: VolumeStore;
  readonly #orphans: DockerOrphans;
  readonly #attachRegistry: AttachRegistry;
  readonly #settings: DockerNodeSettings;
  readonly #dataDirectory: string | undefined;
  readonly #logger: Logger;
  /**
   * The required log limits per requested driver, learned from the first container with that
   * driver.
   */
  readonly #logLimits = new Map<string | undefined, LogLimits>();

  constructor(parts: {
    readonly engine: DockerEngine;
    readonly addresses: TaskAddresses;
    readonly containers: OwnedDockerContainers;
    readonly images: DockerImages;
    readonly volumes: VolumeStore;
    readonly orphans: DockerOrphans;
    readonly retainedVolumes: RetainedVolumes;
    readonly attachRegistry: AttachRegistry;
    readonly settings: DockerNodeSettings;
    readonly dataDirectory: string | undefined;
    readonly logger: Logger;
  }) {
    this.#engine = parts.engine;
    this.#addresses = parts.addresses;
    this.#containers = parts.containers;
    this.#images = parts.images;
    this.#volumes = parts.volumes;
    this.#orphans = parts.orphans;
    this.retainedVolumes = parts.retainedVolumes;
    this.#attachRegistry = parts.attachRegistry;
    this.#settings = parts.settings;
    this.#dataDirectory = parts.dataDirectory;
    this.#logger = parts.logger;
  }

  /** Implements {@link ContainerRuntime.run}. */
  async run(requested: ContainerRequest, options: ContainerRunOptions): Promise<string> {
    const { signal } = options;
    const given = await withUmaskLauncher(requested, this.#dataDirectory, { signal });
    const { image } = given.template;
    const template = await resolveUser(given.template, () => this.#images.readUser(image, options));
    const request = {
      ...given,
      template: await withLauncher(given.labels, template, () =>
        this.#images.readCommand(image, options),
      ),
    };
    if (isSandbox(request)) await this.#images.ensure(image, { signal });
    await assertMountsSupported(this.#engine, request.template.mounts, { signal });
    await this.#orphans.stopConflicting(request, { signal });
    await prepareLauncher(request, { engine: this.#engine, logger: this.#logger, signal });
    const restartedId = await this.#restart(request, options);
    return restartedId ?? (await this.#startNew(request, options));
  }

  /** Returns undefined if there is no container to reuse, or it can no longer start properly. */
  async #restart(
    request: ContainerRequest,
    options: ContainerRunOptions,
  ): Promise<string | undefined> {
    const { mayStart, signal } = options;
    if (request.reuseId === undefined || request.template.startsAttached !== undefined) return;
    await mayStart?.();
    const existing = await this.#containers.inspect(request.reuseId, { signal });
    // A rename writes to the directory that the engine is deleting, which would make the removal
    // fail.
    if (existing === undefined || existing.isBeingRemoved) return;
    const { id, state, labels } = existing.container;
    if (state.kind !== "running" && !existing.isRestartable) {
      await this.#passOnVolumes(request, existing);
      return undefined;
    }
    const errorPrefix = `The container ${request.name} cannot be restarted`;
    const container = this.#engine.docker.getContainer(id);
    const rename = async (name: string, from: string) => {
      if (name === from) return;
      await this.#engine.call(
        errorPrefix,
        (abortSignal) => container.rename({ name, abortSignal }),
        {
          signal: this.#engine.closedSignal,
        },
      );
    };
    // Rename first. Otherwise a daemon crash in between would leave a running container with a
    // stale restart count.
    await rename(request.name, existing.name);
    if (state.kind === "running") return id;
    // Check again: the permission may have expired during the requests above.
    await mayStart?.();
    const waitsForAddress = labels[containerLabels.address] !== undefined;
    using _starting = waitsForAddress ? this.#addresses.markStarting(id) : undefined;
    try {
      await this.#start(errorPrefix, container, { ...options, waitsForAddress });
      return id;
    } catch (error) {
      signal.throwIfAborted();
      if (engineStatusOf(error) === 304) return id; // Already running.
      const failure = translateRunError(request, error);
      if (failure instanceof RuntimeError && nonRetryableCodes.has(failure.code)) throw failure;
      // It may refer to networks or containers that have since been recreated.
      this.#logger.warn(
        { containerId: id, reason: messageOf(failure) },
        "restart failed, recreating the container",
      );
      if (waitsForAddress) await this.#containers.stop(id, { graceMs: 0, signal });
      await rename(existing.name, request.name);
      await this.#passOnVolumes(request, existing);
      return undefined;
    }
  }

  /** The replaced container is removed only after its successor has started with these volumes. */
  async #passOnVolumes({ volumeOwner }: ContainerRequest, { mounts }: InspectedContainer) {
    if (volumeOwner !== undefined) await this.retainedVolumes.retain(volumeOwner, mounts);
  }

  /**
   * A container that cannot get its task's address is replaced by one with its bridge address. So
   * is one whose command does not exist, which leaves it to the engine to report that.
   */
  async #startNew(request: ContainerRequest, options: ContainerRunOptions): Promise<string> {
    const startWith = async (variant: WaitVariant) => {
      const addressSetup = await this.#addresses.prepare(request, variant, options);
      return await this.#createAndStart(request, addressSetup, options);
    };
    try {
      return await startWith("plain").catch((error: unknown) => {
        if (!(error instanceof CapabilitiesError)) throw error;
        return startWith("capable");
      });
    } catch (error) {
      if (!(error instanceof AddressError)) throw error;
      const id = await this.#createAndStart(request, undefined, options);
      options.onAddressProblem?.(error.message);
      return id;
    }
  }

  async #createAndStart(
    request: ContainerRequest,
    addressSetup: AddressSetup | undefined,
    options: ContainerRunOptions,
  ): Promise<string> {
    const { mayStart, signal } = options;
    const waitsForAddress = addressSetup !== undefined;
    const errorPrefix = `The container ${request.name} cannot be started`;
    let isNameTaken = false;
    using starting = new DisposableStack();
    try {
      const created = await this.#create(errorPrefix, request, { ...options, addressSetup }).catch(
        (error: unknown) => {
          isNameTaken = engineStatusOf(error) === 409;
          throw this.#addresses.classifyError(error);
        },
      );
      if (waitsForAddress) starting.use(this.#addresses.markStarting(created.id));
      await mayStart?.();
      const start = () => this.#start(errorPrefix, created, { ...options, waitsForAddress });
      if (request.template.startsAttached === undefined) await start();
      else {
        const parts = { id: created.id, request, attachRegistry: this.#attachRegistry };
        await startWithClient(this.#engine, parts, start, { signal });
      }
      return created.id;
    } catch (error) {
      if (!isNameTaken) await this.#removeFailed(request);
      throw error instanceof AddressError ? error : translateRunError(request, error);
    }
  }

  async #start(
    errorPrefix: string,
    container: DockerContainer,
    options: ContainerRunOptions & { readonly waitsForAddress: boolean },
  ): Promise<void> {
    const { signal } = options;
    const start = () =>
      this.#engine.call(errorPrefix, (abortSignal) => container.start({ abortSignal }), { signal });
    if (options.waitsForAddress) await this.#addresses.start(container.id, start, options);
    else await start();
  }

  /**
   * Creation is not cancellable: the engine could finish it after the cleanup, and leak the
   * container.
   */
  async #create(
    errorPrefix: string,
    request: ContainerRequest,
    options: ContainerRunOptions & { readonly addressSetup: AddressSetup | undefined },
  ): Promise<DockerContainer> {
    const { addressSetup, onEngineWarning, signal } = options;
    const { image, engine } = request.template;
    const parts = {
      engine: this.#engine,
      containers: this.#containers,
      images: this.#images,
      retainedVolumes: this.retainedVolumes,
      settings: this.#settings,
    };
    const anonymousVolumes = await resolveAnonymousVolumes(parts, request, { signal });
    const driver = engine?.logging?.driver;
    // Read once: a concurrent start may set the limits while this container is created without
    // them.
    let logLimits = this.#logLimits.get(driver);
    const create = async (abortSignal: AbortSignal) => {
      const extras = { anonymousVolumes, logLimits: logLimits ?? {} };
      const body = await this.#buildBody(request, extras, { signal: abortSignal });
      const _body = addressSetup ? addressSetup(body) : body;
      // The client's own method drops the warnings.
      const response = await this.#engine.dial("/containers/create?", {
        method: "POST",
        // Pass the body separately, or the client would also encode it in the query string.
        options: { _query: { name: request.name }, _body },
        statusCodes: { 200: true, 201: true },
        abortSignal,
      });
      const { Id, Warnings } = createdSchema.parse(response);
      for (const warning of Warnings ?? []) onEngineWarning?.(warning);
      return this.#engine.docker.getContainer(Id);
    };
    const uncancellable = { signal: this.#engine.closedSignal };
    const createOnce = () => this.#engine.call(errorPrefix, create, uncancellable);
    const created = await createOnce().catch(async (error: unknown) => {
      if (!isImageMissing(error) || !this.#images.evict(image)) throw error;
      await this.#images.ensure(image, { signal }); // The image was removed after it was cached as present.
      return await createOnce();
    });
    if (logLimits !== undefined) return created;
    // The engine's default log settings can only be read from a container.
    const { HostConfig } = await this.#engine.call(
      errorPrefix,
      (abortSignal) => created.inspect({ abortSignal }),
      uncancellable,
    );
    logLimits = requiredLogLimits(HostConfig.LogConfig);
    const isNeeded = Object.keys(logLimits).length > 0;
    // A limit from the manifest hides whether the engine has a default, so that result is not
    // cached.
    if (isNeeded || engine?.logging === undefined) this.#logLimits.set(driver, logLimits);
    if (!isNeeded) return created;
    await this.#containers.remove(created.id, uncancellable);
    return await createOnce();
  }

  async #buildBody(
    request: ContainerRequest,
    extras: Parameters<typeof buildCreateOptions>[2],
    options: Abortable,
  ) {
    const body = buildCreateOptions(request, this.#settings, extras);
    if (!(await this.#engine.isPodman(options))) return body;
    await assertPodmanSupports(this.#engine, request.template, options);
    // Unlike Docker, Podman does not pass on the host name with the network.
    if (request.pod && request.networkOf)
      body.HostConfig = { ...body.HostConfig, UTSMode: `container:${request.networkOf}` };
    return await preparePodmanMounts(body, this.#volumes, options);
  }

  /**
   * Removes the container of a failed start by name, since a lost create response leaves no id.
   * Another task's container with that name is kept. So is the one that was to be reused: a failed
   * restart has given it that name, and its removal here would delete its anonymous volumes.
   */
  async #removeFailed({ name, taskId, reuseId }: ContainerRequest): Promise<void> {
    const signal = this.#engine.closedSignal; // The caller's signal may have aborted.
    try {
      const existing = await this.#containers.inspect(name, { signal });
      if (existing?.container.taskId !== taskId || existing.container.id === reuseId) return;
      await this.#containers.remove(existing.container.id, { signal });
    } catch {
      // Report the original error instead. The agent's next pass cleans up.
    }
  }
}
