import type { TakeoverPlan } from "../../api/contract/storage/takeover.ts";
import { type MountSpec, mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import { mapMounts } from "../../model/spec/pod.ts";

/** Replaces relative mount sources by the host paths that they stand for. */
export function withDirectories(
  spec: ServiceSpec,
  directories: TakeoverPlan["directories"],
): ServiceSpec {
  const sourceOf = ({ kind, source }: MountSpec) =>
    directories.find(({ path }) => kind === "bind" && path === source)?.source;
  const mapped = mapMounts(spec, (mounts) =>
    mounts.map((mount) => {
      const source = sourceOf(mount);
      return source === undefined ? mount : { ...mount, source };
    }),
  );
  const isWriter = mountsOf(spec.template).some((mount) => !mount.readOnly && sourceOf(mount));
  // As with a synced directory, only a blue-green update lets two revisions write at once.
  if (!isWriter || spec.update.strategy?.kind === "blue-green") return mapped;
  return {
    ...mapped,
    update: { ...spec.update, order: "stop-first" },
    ...(spec.rollback && { rollback: { ...spec.rollback, order: "stop-first" } }),
  };
}

export function isMountedBy(services: readonly ServiceSpec[], path: string): boolean {
  return services.some(({ template }) => mountsOf(template).some(({ source }) => source === path));
}
