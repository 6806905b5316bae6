import type { HookSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { Section } from "../../load/section.ts";
import { compileArgv } from "./compile-argv.ts";
import { compileVariables, type EnvironmentContext } from "./compile-environment.ts";

/** Compiles the `post_start` and `pre_stop` lifecycle hooks. */
export function compileHooks(
  service: Section,
  context: EnvironmentContext,
): Pick<TaskTemplate, "postStart" | "preStop"> {
  const hooksAt = (key: string) =>
    service.items(key).flatMap((item) => {
      const hook = item instanceof Section ? compileHook(item, context) : undefined;
      if (hook !== undefined) return [hook];
      const message = `an entry of \`${key}\` has no \`command\``;
      context.diagnostics.problem(item.position, message, "write `- command: PROGRAM ARGUMENTS`");
      return [];
    });
  const [postStart, preStop] = [hooksAt("post_start"), hooksAt("pre_stop")];
  return { ...(postStart.length > 0 && { postStart }), ...(preStop.length > 0 && { preStop }) };
}

function compileHook(hook: Section, context: EnvironmentContext): HookSpec | undefined {
  const command = compileArgv(hook, "command", context.diagnostics) ?? [];
  const user = hook.text("user");
  const workingDirectory = hook.text("working_dir");
  if (command.length === 0) return undefined;
  return {
    command: [...command],
    environment: compileVariables(hook, context),
    ...(user !== undefined && { user }),
    ...(workingDirectory !== undefined && { workingDirectory }),
    ...(hook.boolean("privileged") && { privileged: true }),
  };
}
