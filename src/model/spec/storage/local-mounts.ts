import type { MountSpec } from "../service-spec.ts";

/** Whether a mount's source is on the host that deploys the manifest, not on the nodes. */
export function isLocalMount({ kind, source }: MountSpec): boolean {
  return kind === "bind" && source !== undefined && !source.startsWith("/");
}

/** Returns the mounts as written in the manifest, before file sync rewrote local paths. */
export function mountsAsWritten(mounts: readonly MountSpec[]): readonly MountSpec[] {
  return mounts.flatMap((mount): readonly MountSpec[] => {
    const { delivery, target, readOnly } = mount;
    if (delivery === undefined) return [mount];
    return delivery.isImplied ? [] : [{ kind: "bind", source: delivery.path, target, readOnly }];
  });
}
