// Adds secret and config files to a task template, as mounts or as rewritten paths.

import { withRemedy } from "../../model/reasons/failure.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import { SecretsError } from "./errors.ts";

/** The host path of each file, by its target. */
type Paths = ReadonlyMap<string, string>;

export function withMountedFiles(template: TaskTemplate, paths: Paths): TaskTemplate {
  const mounts = [...paths].map(
    ([target, source]) => ({ kind: "bind", source, target, readOnly: true }) as const,
  );
  return { ...template, mounts: [...template.mounts, ...mounts] };
}

/**
 * Rewrites paths for the process runtime, which has no mounts. A variable or argument that is a
 * target, or ends with `=` and a target, gets the host path instead.
 */
export function withRewrittenPaths(template: TaskTemplate, paths: Paths): TaskTemplate {
  const unreferenced = new Set(paths.keys());
  const rewrite = (text: string) => {
    const start = text.lastIndexOf("=") + 1;
    const target = text.slice(start);
    unreferenced.delete(target);
    return text.slice(0, start) + (paths.get(target) ?? target);
  };
  const { environment, entrypoint, command } = template;
  const variables = Object.entries(environment).map(([name, text]) => [name, rewrite(text)]);
  const rewritten = {
    ...template,
    environment: Object.fromEntries(variables),
    ...(entrypoint && { entrypoint: entrypoint.map(rewrite) }),
    ...(command && { command: command.map(rewrite) }),
  };
  if (unreferenced.size === 0) return rewritten;
  throw new SecretsError(
    "invalid",
    ...withRemedy(
      `The process runtime cannot put a file at ${[...unreferenced].join(", ")}`,
      "give that path to the program in a variable or an argument, where Skein substitutes the real path; or use a container engine",
    ),
  );
}
