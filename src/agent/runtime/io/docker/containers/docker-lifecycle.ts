// Inspects, stops and removes the Docker containers that this node owns.

import type { Abortable, NodeId } from "../../../../../lib/index.ts";
import { timeoutSignal } from "../../../../../lib/io/system.ts";
import { formatSeconds } from "../../../../../lib/units.ts";
import { containerLabels } from "../../../container-labels.ts";
import type {
  Container,
  RemovalHook,
  RemoveOptions,
  StopOptions,
} from "../../../container-runtime.ts";
import { RuntimeError, stillRunningError } from "../../../errors.ts";
import {
  type DockerEngine,
  engineStatusOf,
  extractEngineMessage,
  ignoreStatus,
} from "../docker-engine.ts";
import { type InspectedContainer, parseContainerInspection } from "./docker-container.ts";

const killWaitMs = 30_000;
/** Maximum size of the ownership cache. Clearing it costs one inspection per container. */
const maxCachedIds = 10_000;
/** Validated because it becomes part of a request path. */
const idOrName = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,255}$/;

/** Checks ownership by label, so that containers of other nodes are never touched. */
export class OwnedDockerContainers {
  readonly #engine: DockerEngine;
  readonly #owner: { readonly nodeId: NodeId; readonly clusterId: string };
  readonly #ownedIds = new Map<string, readonly string[]>();
  /** The containers that had no network when they were last seen running. */
  readonly #idsWithoutNetwork = new Set<string>();
  #removalHook: RemovalHook | undefined;

  constructor(
    engine: DockerEngine,
    owner: { readonly nodeId: NodeId; readonly clusterId: string },
  ) {
    this.#engine = engine;
    this.#owner = owner;
  }

  /** Returns what must precede a command in the container: its launcher, or nothing. */
  async assertOwned(containerId: string, { signal }: Abortable): Promise<readonly string[]> {
    const known = this.#ownedIds.get(containerId);
    if (known !== undefined) return known;
    const inspected = await this.inspect(containerId, { signal });
    if (inspected === undefined) {
      throw new RuntimeError(
        "not_found",
        `Container ${containerId} not found on this node. It may have been replaced; list the current tasks with: skein ps`,
      );
    }
    return this.#cacheOwned(containerId, inspected.container);
  }

  #cacheOwned(containerId: string, { labels }: Container): readonly string[] {
    if (this.#ownedIds.size >= maxCachedIds) this.#ownedIds.clear();
    const launcher = labels[containerLabels.launcher];
    return this.#ownedIds.getOrInsert(containerId, launcher ? [launcher] : []);
  }

  /**
   * Sends the stop signal, waits for the grace period, then kills. Succeeds for a missing or
   * stopped container.
   */
  async stop(containerId: string, options: StopOptions): Promise<void> {
    const { signal, graceMs } = options;
    const inspected = await this.inspect(containerId, { signal });
    if (inspected?.container.state.kind !== "running") return;
    // The engine's stop endpoint takes only whole seconds, and in older versions no signal.
    const stopSignal = options.stopSignal ?? (inspected.stopSignal || "SIGTERM");
    if (!(await this.#kill(containerId, stopSignal, { signal }))) return;
    if (await this.#waitUntil("not-running", containerId, { signal, atMostMs: graceMs })) return;
    if (!(await this.#kill(containerId, "SIGKILL", { signal }))) return;
    if (await this.#waitUntil("not-running", containerId, { signal, atMostMs: killWaitMs })) return;
    throw new RuntimeError(
      "engine_failed",
      `The container ${containerId} is still running ${formatSeconds(killWaitMs)} after SIGKILL. Check its host for a hung disk or network mount.`,
    );
  }

  /** Returns undefined if the container does not exist or this node does not own it. */
  async inspect(
    containerIdOrName: string,
    { signal }: Abortable,
  ): Promise<InspectedContainer | undefined> {
    if (!idOrName.test(containerIdOrName)) return undefined;
    const inspected = await this.#engine
      .inspectContainer(containerIdOrName, { signal })
      .then(parseContainerInspection, ignoreStatus(404));
    const labels = inspected?.container.labels;
    const isOwned =
      labels?.[containerLabels.nodeId] === this.#owner.nodeId &&
      labels[containerLabels.clusterId] === this.#owner.clusterId;
    return inspected !== undefined && isOwned ? this.#recallLostNetwork(inspected) : undefined;
  }

  /** Podman 5.4 shows that a container has lost its network only while the container runs. */
  #recallLostNetwork(inspected: InspectedContainer): InspectedContainer {
    const { id, state, lacksNetwork } = inspected.container;
    if (lacksNetwork) {
      if (this.#idsWithoutNetwork.size >= maxCachedIds) this.#idsWithoutNetwork.clear();
      this.#idsWithoutNetwork.add(id);
    } else if (state.kind === "running") {
      this.#idsWithoutNetwork.delete(id);
    }
    return this.#idsWithoutNetwork.has(id) ? { ...inspected, isRestartable: false } : inspected;
  }

  /** Returns false if the container is not running. */
  async #kill(containerId: string, killSignal: string, { signal }: Abortable): Promise<boolean> {
    try {
      await this.#engine.call(
        `Cannot send ${killSignal} to container ${containerId}`,
        (abortSignal) =>
          this.#engine.docker.getContainer(containerId).kill({ signal: killSignal, abortSignal }),
        { signal },
      );
      return true;
    } catch (error) {
      const status = engineStatusOf(error);
      if (status === 404 || status === 409) return false; // Removed, or no longer running.
      throw error;
    }
  }

  /** Returns false on timeout. */
  async #waitUntil(
    condition: "not-running" | "removed",
    containerId: string,
    { signal, atMostMs }: { readonly signal: AbortSignal; readonly atMostMs: number },
  ): Promise<boolean> {
    const timeout = timeoutSignal(atMostMs);
    try {
      await this.#engine.call(
        `Cannot wait for container ${containerId} to exit`,
        (abortSignal) =>
          this.#engine.docker.getContainer(containerId).wait({ condition, abortSignal }),
        { signal: AbortSignal.any([signal, timeout]), timeoutMs: atMostMs + killWaitMs },
      );
      return true;
    } catch (error) {
      signal.throwIfAborted();
      if (timeout.aborted) return false;
      if (engineStatusOf(error) === 404) return true;
      throw error;
    }
  }

  setRemovalHook(hook: RemovalHook): void {
    this.#removalHook = hook;
  }

  async runRemovalHook(container: Container): Promise<void> {
    // Lets the hook open the log with one request.
    this.#cacheOwned(container.id, container);
    await this.#removalHook?.(container);
  }

  /** Implements `ContainerRuntime.remove`, without checking ownership. */
  async remove(containerId: string, options: RemoveOptions): Promise<void> {
    try {
      await this.#removeOne(containerId, options);
    } catch (error) {
      // Podman keeps a container while sidecars share its network. They cannot work without it.
      const dependents = /has dependent containers(.*)/.exec(extractEngineMessage(error))?.[1];
      if (dependents === undefined) throw error;
      for (const id of dependents.match(/[0-9a-f]{64}/g) ?? []) {
        const dependent = await this.inspect(id, options);
        if (dependent === undefined) continue;
        await this.runRemovalHook(dependent.container);
        await this.#removeOne(id, options);
      }
      await this.#removeOne(containerId, options);
    }
  }

  async #removeOne(
    containerId: string,
    { onlyIfStopped = false, volumeOwner, signal }: RemoveOptions,
  ): Promise<void> {
    let removesVolumes = volumeOwner === undefined;
    if (await this.#engine.isPodman({ signal })) {
      const { labels, state } = (await this.inspect(containerId, { signal }))?.container ?? {};
      removesVolumes &&= labels?.[containerLabels.borrowsVolume] === undefined;
      // A forced removal would first wait for the grace period. If the kill fails, it still does.
      if (!onlyIfStopped && state?.kind === "running")
        await this.#kill(containerId, "SIGKILL", { signal }).catch(() => undefined);
    }
    try {
      await this.#engine.call(
        `Cannot remove container ${containerId}`,
        (abortSignal) => {
          const options = { force: !onlyIfStopped, v: removesVolumes, abortSignal };
          return this.#engine.docker.getContainer(containerId).remove(options);
        },
        { signal },
      );
    } catch (error) {
      const status = engineStatusOf(error);
      if (status === 404) return;
      // If another removal is in progress, wait for it to finish.
      const isInProgress = status === 409 && /in progress/i.test(extractEngineMessage(error));
      if (onlyIfStopped && status === 409 && !isInProgress) throw stillRunningError(containerId);
      if (!isInProgress) throw error;
      await this.#waitUntil("removed", containerId, { signal, atMostMs: killWaitMs });
    }
  }
}
