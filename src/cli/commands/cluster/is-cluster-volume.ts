import type { VolumeView } from "../../../api/contract/index.ts";

/** Whether the cluster created, uses or lost a volume. Others are listed only on request. */
export function isClusterVolume({ isOwn, services, status }: VolumeView): boolean {
  return isOwn || services.length > 0 || status === "lost";
}
