import type { Diagnostics } from "./diagnostics.ts";
import { localPath } from "./paths.ts";
import type { Placed } from "./section.ts";
import type { MountSpec } from "./service-spec.ts";
import { shortened } from "./tree.ts";

/** Whether its source lies where the manifest is submitted, not on the nodes. */
export function isLocalMount({ kind, source }: MountSpec): boolean {
  return kind === "bind" && source !== undefined && !source.startsWith("/");
}

/** A bind mount of a path that is not absolute. What lies there is looked at when it is submitted. */
export function compileLocalMount(
  { propagation, ...mount }: MountSpec,
  { text, position }: Placed,
  diagnostics: Diagnostics,
): MountSpec | undefined {
  const refuse = (why: string, hint: string) => {
    diagnostics.problem(position, `the source \`${shortened(text)}\` ${why}`, hint);
    return undefined;
  };
  const ofNodes = "name a directory of the nodes, by its absolute path";
  if (text === "") return refuse("is empty", "write `.` for the directory of the manifest");
  if (/^~[^/]/.test(text))
    return refuse("is in another user's home", `write \`~/\`, or ${ofNodes}`);
  if (text.includes("{{")) return refuse("is read before templates are filled in", ofNodes);
  if (propagation?.endsWith("shared")) {
    return refuse("is delivered as a copy, which passes no mounts on", ofNodes);
  }
  return { ...mount, source: localPath("", text) };
}

/** The mounts as their manifest has them, whatever has been made of local paths since. */
export function mountsAsWritten(mounts: readonly MountSpec[]): readonly MountSpec[] {
  return mounts.flatMap((mount): readonly MountSpec[] => {
    const { delivery, target, readOnly } = mount;
    if (delivery === undefined) return [mount];
    return delivery.isImplied ? [] : [{ kind: "bind", source: delivery.path, target, readOnly }];
  });
}
