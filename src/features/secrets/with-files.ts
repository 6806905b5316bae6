import { withRemedy } from "../../model/reasons/failure.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import { SecretsError } from "./errors.ts";

/** Where each file lies on the machine, by its target. */
type Paths = ReadonlyMap<string, string>;

export function withMountedFiles(template: TaskTemplate, paths: Paths): TaskTemplate {
  const mounts = [...paths].map(
    ([target, source]) => ({ kind: "bind", source, target, readOnly: true }) as const,
  );
  return { ...template, mounts: [...template.mounts, ...mounts] };
}

/**
 * For a plain process, which has no mounts: a variable or an argument that is a target, or ends
 * with `=` and a target, gets the real path.
 */
export function withNamedFiles(template: TaskTemplate, paths: Paths): TaskTemplate {
  const unnamed = new Set(paths.keys());
  const pointed = (text: string) => {
    const start = text.lastIndexOf("=") + 1;
    const target = text.slice(start);
    unnamed.delete(target);
    return text.slice(0, start) + (paths.get(target) ?? target);
  };
  const { environment, entrypoint, command } = template;
  const variables = Object.entries(environment).map(([name, text]) => [name, pointed(text)]);
  const named = {
    ...template,
    environment: Object.fromEntries(variables),
    ...(entrypoint && { entrypoint: entrypoint.map(pointed) }),
    ...(command && { command: command.map(pointed) }),
  };
  if (unnamed.size === 0) return named;
  throw new SecretsError(
    "invalid",
    ...withRemedy(
      `The process runtime cannot put a file at ${[...unnamed].join(", ")}`,
      "give that path to the program in a variable or as an argument, where the real one takes its place; or run a container engine",
    ),
  );
}
