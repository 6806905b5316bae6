// Lets a program that starts a container's command pass the container's capabilities on to it.

import { type Abortable, type Logger, messageOf } from "../../../../../lib/index.ts";
import { runTool } from "../../../../../lib/io/run-tool.ts";
import type { TaskTemplate } from "../../../../../model/spec/index.ts";
import { containerLabels } from "../../../container-labels.ts";
import type { ContainerRequest } from "../../../container-runtime.ts";
import type { DockerEngine } from "../docker-engine.ts";

/**
 * The program then keeps the capabilities that the engine has given it, also if it is not root. They
 * are not effective, and the command gets only those that its own file grants.
 */
export async function permitCapabilities(program: string): Promise<void> {
  await runTool("setcap", ["all=p", program]);
}

/** Permits the capabilities to a container's launcher, if its command may depend on that. */
export async function prepareLauncher(
  { name, labels, template }: ContainerRequest,
  {
    engine,
    logger,
    signal,
  }: Abortable & { readonly engine: DockerEngine; readonly logger: Logger },
): Promise<void> {
  const launcher = template.mounts.find(
    ({ target }) => target === labels[containerLabels.launcher],
  );
  if (launcher?.source === undefined || !mayLoseCapabilities(template)) return;
  // Podman passes ambient capabilities, which a program keeps unless its file has any.
  if (await engine.isPodman({ signal })) return;
  await permitCapabilities(launcher.source).catch((error: unknown) =>
    logger.warn(
      { container: name, error: messageOf(error) },
      "the container's command gets no file capabilities; run the daemon as root, and install setcap",
    ),
  );
}

export function mayLoseCapabilities({ capAdd, capDrop, engine }: TaskTemplate): boolean {
  const hasNone = capAdd.length === 0 && capDrop.some((name) => /^(?:CAP_)?ALL$/i.test(name));
  const options = engine?.securityOptions ?? [];
  return !hasNone && options.some((option) => /^no-new-privileges(?:[:=]true)?$/.test(option));
}
