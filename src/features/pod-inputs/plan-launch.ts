import type { TaskTemplate } from "../../model/spec/index.ts";
import type { Environment } from "./environment.ts";

/** The template with all values in place. */
export function expandCommand(template: TaskTemplate, environment: Environment): TaskTemplate {
  const expand = (argv?: readonly string[]) => argv?.map((each) => environment.expand(each));
  return {
    ...template,
    entrypoint: expand(template.entrypoint),
    command: expand(template.command),
  };
}

/**
 * Returns the variables that the engine may see, and what a launcher must replace. A container
 * needs one only for a Secret, or for a probe, which runs long after its variables were resolved.
 */
export function planLauncher(
  { entrypoint = [], command = [], lifecycle = {} }: TaskTemplate,
  environment: Environment,
) {
  const expansions = (argv: readonly string[]) =>
    argv
      .map((each) => [each, environment.expand(each)] as const)
      .filter(([from, to]) => from !== to);
  const probes = [lifecycle.startup, lifecycle.readiness, lifecycle.liveness];
  const ofProbes = expansions(
    probes.flatMap((probe) => (probe?.action.kind === "command" ? probe.action.argv : [])),
  );
  if (environment.secretNames.size === 0 && ofProbes.length === 0) return undefined;
  const replacements = new Map([...ofProbes, ...expansions([...entrypoint, ...command])]);
  const visible = new Map(environment.values);
  for (const name of environment.secretNames) {
    replacements.set(`${name}=$(${name})`, `${name}=${visible.get(name)}`);
    visible.set(name, `$(${name})`);
  }
  return { environment: Object.fromEntries(visible), replacements };
}
