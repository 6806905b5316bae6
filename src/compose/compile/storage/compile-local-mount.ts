import type { MountSpec } from "../../../model/spec/service-spec.ts";
import { normalizeLocalPath } from "../../../model/spec/storage/posix-paths.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { PositionedText } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";

/** Compiles a bind mount with a relative source. Its files are not read until deployment. */
export function compileLocalMount(
  { propagation, ...mount }: MountSpec,
  { text, position }: PositionedText,
  diagnostics: Diagnostics,
): MountSpec | undefined {
  const refuse = (why: string, hint: string) => {
    diagnostics.problem(position, `the source \`${excerpt(text)}\` ${why}`, hint);
    return undefined;
  };
  const hostPathHint = "use the absolute path of a directory on the nodes";
  if (text === "") return refuse("is empty", "write `.` for the directory of the manifest");
  if (/^~[^/]/.test(text))
    return refuse("is in another user's home directory", `write \`~/\`, or ${hostPathHint}`);
  if (text.includes("{{")) return refuse("is read before templates are expanded", hostPathHint);
  if (mount.isShared) return refuse("is relative, so it cannot be `x-shared`", hostPathHint);
  if (propagation?.endsWith("shared")) {
    return refuse("is synced as a copy, so it cannot propagate mounts", hostPathHint);
  }
  return { ...mount, source: normalizeLocalPath("", text) };
}
