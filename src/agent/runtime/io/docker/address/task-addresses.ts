// Gives each container the address of its task's slot before its command runs.
//
// Engines offer no hook between creating a container's network and starting its process. So that
// process starts as the wait program, which runs the command once the address is assigned.

import type { ContainerCreateOptions } from "dockerode";
import { type Abortable, type Clock, type Logger, messageOf } from "../../../../../lib/index.ts";
import type { TaskTemplate } from "../../../../../model/spec/index.ts";
import { mayManageNetwork } from "../../../../../model/spec/network/manage-network.ts";
import { containerLabels } from "../../../container-labels.ts";
import type {
  Container,
  ContainerRequest,
  ContainerRunOptions,
} from "../../../container-runtime.ts";
import { RuntimeError } from "../../../errors.ts";
import { resolveCommand } from "../../../launcher.ts";
import { hasOwnKernel } from "../containers/docker-container.ts";
import type { OwnedDockerContainers } from "../containers/docker-lifecycle.ts";
import type { DockerEngine } from "../docker-engine.ts";
import type { DockerImages } from "../images/docker-images.ts";
import { needsCapabilitiesStatus } from "../programs/executables.ts";
import { withVerifiedPid } from "../streams/verify-pid.ts";
import { assignAddress, findMissingTool } from "./assign-address.ts";
import { replaceInHostsFile } from "./hosts-file.ts";
import { installWaitProgram, type WaitVariant, waitProgramName } from "./wait-program.ts";

const waitProgramTarget = `/.${waitProgramName}`;
/** An older container may have begun its command, whose address must not change any more. */
const maxWaitingAgeMs = 20_000;

/** The container cannot get its task's address. Its command has not run. */
export class AddressError extends Error {}

/** The command would lose its file capabilities behind this variant of the wait program. */
export class CapabilitiesError extends AddressError {}

/** Changes a create request, so that the container waits for its address. */
export type AddressSetup = (body: ContainerCreateOptions) => ContainerCreateOptions;

type TaskAddressesOptions = {
  readonly engine: DockerEngine;
  readonly containers: OwnedDockerContainers;
  readonly images: DockerImages;
  /** Holds the wait program. Without it, containers keep their bridge address. */
  readonly directory: string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Aborted when the runtime closes. */
  readonly signal: AbortSignal;
};

export class TaskAddresses {
  readonly #options: TaskAddressesOptions;
  /** The containers that this runtime is starting. */
  readonly #starting = new Set<string>();
  /** For each container, the start time of the last run whose address was assigned. */
  readonly #assignedRuns = new Map<string, number>();
  readonly #installations = new Map<WaitVariant, Promise<string>>();
  /** Whether the engine's default OCI runtime was seen to use the host's kernel. */
  #usesHostKernel = false;

  constructor(options: TaskAddressesOptions) {
    this.#options = options;
  }

  /**
   * Returns undefined for a container that is meant to keep its bridge address.
   * @throws AddressError if this host cannot assign addresses.
   */
  async prepare(
    request: ContainerRequest,
    variant: WaitVariant,
    options: Abortable,
  ): Promise<AddressSetup | undefined> {
    const { directory, images } = this.#options;
    const { address, resolver } = request.discovery ?? {};
    if (address === undefined || resolver === undefined || directory === undefined) return;
    if (!takesTaskAddress(request) || (await this.#hasOwnKernel(request.template, options))) return;
    const argv = await resolveCommand(request.template, () =>
      images.readCommand(request.template.image, options),
    );
    // The engine reports a missing command. Podman recognizes systemd by the command's name.
    if (argv[0] === undefined || /(?:^|\/)systemd$|\/sbin\/init$/.test(argv[0])) return;
    const obstacle = process.geteuid?.() === 0 ? findMissingTool() : "the daemon is not root";
    if (obstacle !== undefined) throw new AddressError(obstacle);
    const source = await this.#installWaitProgram(directory, variant);
    const mount = {
      Type: "bind",
      Source: source,
      Target: waitProgramTarget,
      ReadOnly: true,
    } as const;
    return (body) => ({
      ...body,
      Entrypoint: [waitProgramTarget],
      Cmd: [...argv],
      Labels: {
        ...body.Labels,
        [containerLabels.address]: address,
        [containerLabels.resolver]: resolver,
      },
      HostConfig: { ...body.HostConfig, Mounts: [...(body.HostConfig?.Mounts ?? []), mount] },
    });
  }

  /**
   * Until disposed, the container is listed as not started. A wait program that exits or is killed
   * would otherwise count as a failure of the task.
   */
  markStarting(containerId: string): Disposable {
    this.#starting.add(containerId);
    return { [Symbol.dispose]: () => void this.#starting.delete(containerId) };
  }

  isStarting(containerId: string): boolean {
    return this.#starting.has(containerId);
  }

  /**
   * Starts a container that waits for its address, and assigns that, which lets its command run.
   * @throws AddressError
   */
  async start(
    containerId: string,
    startInEngine: () => Promise<unknown>,
    { onAddressProblem }: Pick<ContainerRunOptions, "onAddressProblem">,
  ): Promise<void> {
    const { clock } = this.#options;
    const sinceMs = clock.monotonic();
    await startInEngine().catch((error: unknown) => {
      throw this.classifyError(error);
    });
    try {
      await this.#assign(containerId);
    } catch (error) {
      if (error instanceof RuntimeError) throw error;
      const mayHaveRun = clock.monotonic() - sinceMs >= maxWaitingAgeMs;
      if (!mayHaveRun) throw await this.#explainFailure(containerId, error);
      // Replacing the container could run a job twice.
      onAddressProblem?.(messageOf(error));
    }
  }

  /** Converts an engine's refusal to mount or run the wait program into an {@link AddressError}. */
  classifyError(error: unknown): unknown {
    if (error instanceof AddressError || !messageOf(error).includes(waitProgramName)) return error;
    this.#installations.clear(); // The file may have been deleted.
    return new AddressError(messageOf(error), { cause: error });
  }

  /**
   * Lists containers, applying {@link markStarting}. Also assigns the addresses of those that wait
   * because a user or the previous daemon has started them.
   */
  async list(listAll: () => Promise<readonly Container[]>): Promise<readonly Container[]> {
    const startingBefore = new Set(this.#starting);
    const containers = await listAll();
    const ids = new Set(containers.map(({ id }) => id));
    for (const id of this.#assignedRuns.keys()) if (!ids.has(id)) this.#assignedRuns.delete(id);
    return containers.map((container) => {
      const { id, taskId, labels, state } = container;
      const mayBeOutdated = startingBefore.has(id) && state.kind === "exited";
      if (this.#starting.has(id) || mayBeOutdated)
        return { id, taskId, labels, state: { kind: "created" }, endpoints: [], hostPorts: [] };
      this.#adopt(container);
      return container;
    });
  }

  /** Stops the container, since the engine may not have noticed yet that the wait program exited. */
  async #explainFailure(containerId: string, cause: unknown): Promise<AddressError> {
    const { containers, signal } = this.#options;
    await containers.stop(containerId, { graceMs: 0, stopSignal: "SIGKILL", signal });
    const state = (await containers.inspect(containerId, { signal }))?.container.state;
    if (state?.kind !== "exited" || state.exitCode !== needsCapabilitiesStatus)
      return new AddressError(messageOf(cause), { cause });
    return new CapabilitiesError(
      "the command would lose its file capabilities, because the data directory is mounted with nosuid",
    );
  }

  async #hasOwnKernel(template: TaskTemplate, options: Abortable): Promise<boolean> {
    const ociRuntime = template.engine?.ociRuntime;
    if (ociRuntime !== undefined) return hasOwnKernel(ociRuntime);
    if (this.#usesHostKernel) return false;
    const info = await this.#options.engine.info(options);
    this.#usesHostKernel = !hasOwnKernel(String(info.DefaultRuntime));
    return !this.#usesHostKernel;
  }

  #adopt({ id, state, network }: Container): void {
    const { clock, logger } = this.#options;
    if (state.kind !== "running" || !network?.hasTaskAddress) return;
    if (this.#assignedRuns.get(id) === state.startedAtMs) return;
    this.#assignedRuns.set(id, state.startedAtMs);
    if (clock.now() - state.startedAtMs > maxWaitingAgeMs) return;
    this.#assign(id).catch((error: unknown) =>
      logger.warn(
        { containerId: id, error: messageOf(error) },
        "cannot assign the address of a container that was started outside this daemon",
      ),
    );
  }

  /** The bridge address is valid only on this node, so a busy host gets a second attempt. */
  async #assign(containerId: string): Promise<void> {
    await this.#assignOnce(containerId).catch(() => this.#assignOnce(containerId));
  }

  async #assignOnce(containerId: string): Promise<void> {
    const { containers, clock, signal } = this.#options;
    const inspected = await containers.inspect(containerId, { signal });
    if (inspected?.container.state.kind !== "running")
      throw new Error(`${waitProgramTarget} cannot run in the container`);
    const { startedAtMs } = inspected.container.state;
    if (clock.now() - startedAtMs > maxWaitingAgeMs)
      throw new Error("the node was too slow to assign it in time");
    const { labels, network, pid } = await withVerifiedPid(inspected);
    const task = labels[containerLabels.address];
    const resolver = labels[containerLabels.resolver];
    const bridge = network?.address;
    if (pid === undefined) throw new Error("the daemon cannot see the container's processes");
    if (task === undefined || resolver === undefined || bridge === undefined)
      throw new Error("the container has no IPv4 address");
    // The engine reports a user's own file as the hosts file, too.
    const hasOwnHostsFile = inspected.mounts.some(({ target }) => target === "/etc/hosts");
    if (!hasOwnHostsFile) await replaceInHostsFile(inspected.hostsPath, bridge, task);
    await assignAddress(pid, { task, bridge, resolver });
    this.#assignedRuns.set(containerId, startedAtMs);
  }

  async #installWaitProgram(directory: string, variant: WaitVariant): Promise<string> {
    const install = () => installWaitProgram(directory, variant, { signal: this.#options.signal });
    try {
      return await this.#installations.getOrInsertComputed(variant, install);
    } catch (error) {
      this.#installations.delete(variant);
      throw new AddressError(messageOf(error), { cause: error });
    }
  }
}

/** Whether the container has a network of its own, in which the address can be assigned. */
function takesTaskAddress({ template, networkOf, pod }: ContainerRequest): boolean {
  // A pod's sandbox is configured before its containers start.
  if (pod !== undefined || networkOf !== undefined || template.networkMode !== undefined)
    return false;
  // A container's own NAT rules and routes would override ours.
  return ![template, ...(template.pod?.others ?? [])].some(mayManageNetwork);
}
