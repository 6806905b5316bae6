import type { MountSpec } from "../service-spec.ts";

/** Whether its source lies where the manifest is submitted, not on the nodes. */
export function isLocalMount({ kind, source }: MountSpec): boolean {
  return kind === "bind" && source !== undefined && !source.startsWith("/");
}

/** The mounts as their manifest has them, whatever has been made of local paths since. */
export function mountsAsWritten(mounts: readonly MountSpec[]): readonly MountSpec[] {
  return mounts.flatMap((mount): readonly MountSpec[] => {
    const { delivery, target, readOnly } = mount;
    if (delivery === undefined) return [mount];
    return delivery.isImplied ? [] : [{ kind: "bind", source: delivery.path, target, readOnly }];
  });
}
