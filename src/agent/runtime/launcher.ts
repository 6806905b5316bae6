// An engine writes a container's variables and arguments to its disk. To keep Secrets out of them,
// it gets only references, and runs each command through a launcher that fills in the values.

import type { TaskTemplate } from "../../model/spec/index.ts";
import { containerLabels } from "./container-labels.ts";
import { RuntimeError } from "./errors.ts";

type Labels = Readonly<Record<string, string>>;
type ImageCommand = { readonly entrypoint: readonly string[]; readonly command: readonly string[] };

/** Puts the launcher, if any, before the command that the engine would have run. */
export async function withLauncher(
  labels: Labels,
  template: TaskTemplate,
  readImage: () => Promise<ImageCommand>,
): Promise<TaskTemplate> {
  const launcher = labels[containerLabels.launcher];
  if (launcher === undefined) return template;
  const base = template.entrypoint
    ? { entrypoint: template.entrypoint, command: [] }
    : await readImage();
  const command = [...base.entrypoint, ...(template.command ?? base.command)];
  if (command.length > 0) return { ...template, entrypoint: [launcher], command };
  throw new RuntimeError(
    "invalid_request",
    `The image ${template.image} has no command. Set one in the container's spec.`,
  );
}
