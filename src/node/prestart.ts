// The order of the prestart hooks, for the daemon and the simulator alike.

import type { ContainerRequest } from "../agent/runtime/index.ts";
import { isSandbox } from "../agent/runtime/sandbox.ts";
import type { Abortable } from "../lib/index.ts";
import type { PrestartHook } from "./feature.ts";

type WrappingHook = (
  request: ContainerRequest,
  inner: PrestartHook,
  options: Abortable,
) => Promise<ContainerRequest>;

export type PrestartHooks = {
  readonly templates: PrestartHook;
  readonly logOrigin: PrestartHook;
  readonly image: PrestartHook;
  readonly takeover: PrestartHook;
  readonly volumesFrom: PrestartHook;
  readonly volumes: {
    readonly prestart: PrestartHook;
    readonly sandboxPrestart: PrestartHook;
    readonly claimStorage: PrestartHook;
    readonly bindPaths: PrestartHook;
  };
  readonly fileSync: PrestartHook;
  readonly secrets: PrestartHook;
  readonly httpPort: PrestartHook;
  readonly hostPorts: PrestartHook;
  /** Prepares a pod's environment and files. It wraps `bindVolumes`, for other containers too. */
  readonly podInputs: WrappingHook;
  readonly labelMounts: WrappingHook;
};

/** Combines the hooks into the one that runs before every start of a container or a sandbox. */
export function orderPrestartHooks(hooks: PrestartHooks): PrestartHook {
  const { volumes } = hooks;
  // The claim comes first, because creating a subpath writes to its volume.
  const bindVolumes = chainHooks(volumes.claimStorage, volumes.bindPaths);
  const addMounts = chainHooks(
    hooks.fileSync,
    hooks.secrets,
    hooks.httpPort,
    hooks.hostPorts,
    // Last, so that a task that cannot start here binds no storage to this node.
    (request, options) => hooks.podInputs(request, bindVolumes, options),
  );
  const forContainer = chainHooks(
    hooks.templates,
    hooks.logOrigin,
    hooks.image,
    hooks.takeover,
    hooks.volumesFrom,
    volumes.prestart,
    (request, options) => hooks.labelMounts(request, addMounts, options),
  );
  const forSandbox = chainHooks(volumes.sandboxPrestart, hooks.httpPort, hooks.hostPorts);
  return (request, options) => (isSandbox(request) ? forSandbox : forContainer)(request, options);
}

/** Runs hooks in order, each on the result of the one before. */
function chainHooks(...hooks: readonly PrestartHook[]): PrestartHook {
  return async (planned, options) => {
    let request = planned;
    for (const hook of hooks) request = await hook(request, options);
    return request;
  };
}
