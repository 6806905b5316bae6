// An engine writes a container's variables and arguments to its disk. To keep Secrets out of them,
// it gets only references, and runs each command through a launcher that fills in the values. The
// launcher also sets the container's umask.

import type { TaskTemplate } from "../../model/spec/index.ts";
import { containerLabels } from "./container-labels.ts";
import type { ContainerRequest } from "./container-runtime.ts";
import { RuntimeError } from "./errors.ts";

type Labels = Readonly<Record<string, string>>;
type ImageCommand = { readonly entrypoint: readonly string[]; readonly command: readonly string[] };

export const launcherPath = "/.skein-launcher";

/** Makes the host's file `source` the container's launcher. */
export function mountLauncher(request: ContainerRequest, source: string): ContainerRequest {
  const { labels, template } = request;
  const mount = { kind: "bind", source, target: launcherPath, readOnly: true } as const;
  return {
    ...request,
    labels: { ...labels, [containerLabels.launcher]: launcherPath },
    template: { ...template, mounts: [...template.mounts, mount] },
  };
}

/** Puts the launcher, if any, before the command that the engine would have run. */
export async function withLauncher(
  labels: Labels,
  template: TaskTemplate,
  readImage: () => Promise<ImageCommand>,
): Promise<TaskTemplate> {
  const launcher = labels[containerLabels.launcher];
  if (launcher === undefined) return template;
  const command = [...(await resolveCommand(template, readImage))];
  if (command.length > 0) return { ...template, entrypoint: [launcher], command };
  throw new RuntimeError(
    "invalid_request",
    `The image ${template.image} has no command. Set one in the container's spec.`,
  );
}

/** Returns the arguments that the engine would run, by Docker's rules. */
export async function resolveCommand(
  { entrypoint, command = [] }: TaskTemplate,
  readImage: () => Promise<ImageCommand>,
): Promise<readonly string[]> {
  if (entrypoint?.length === 1 && entrypoint[0] === "") return command;
  if (entrypoint !== undefined && entrypoint.length > 0) return [...entrypoint, ...command];
  const defaults = await readImage();
  return [...(entrypoint ?? defaults.entrypoint), ...(command.length ? command : defaults.command)];
}
