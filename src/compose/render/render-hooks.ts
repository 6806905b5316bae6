import { omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import type { HookSpec, Json, TaskTemplate } from "../../model/spec/service-spec.ts";

/** Renders the `post_start` and `pre_stop` lifecycle hooks. */
export function renderHooks({ postStart, preStop }: TaskTemplate): Record<string, Json> {
  return omitEmpty({ post_start: postStart?.map(renderHook), pre_stop: preStop?.map(renderHook) });
}

function renderHook({ command, user, privileged, workingDirectory, environment }: HookSpec): Json {
  return omitEmpty({ command, user, privileged, working_dir: workingDirectory, environment });
}
