import type { MountSpec } from "../service-spec.ts";
import { joinPath } from "./posix-paths.ts";
import { machinePathOf } from "./volume-drivers.ts";

/** What every machine has of its own; people mount it without `:ro` also where they only read. */
const systemPaths = [
  /^\/(?:|tmp|etc|var\/log|etc\/(?:localtime|timezone|hosts|hostname|machine-id|passwd|group))$/,
  /^\/(?:dev|proc|sys|(?:var\/)?run(?!\/media\/)|lib\/modules|usr\/s?bin)(?:\/|$)/,
  /^\/(?:usr\/share\/zoneinfo|etc\/ssl\/certs)(?:\/|$)/,
  /^\/var\/lib\/docker(?:\/containers|\/volumes)?$/,
];

/** The paths of a machine that may hold an application's data, each in one spelling. */
export function dataPaths(
  mounts: readonly MountSpec[],
): readonly { readonly path: string; readonly isWritten: boolean }[] {
  return mounts.flatMap((mount) => {
    const source = machinePathOf(mount);
    if (!source?.startsWith("/")) return [];
    const path = joinPath("/", `.${source}`);
    return systemPaths.some((each) => each.test(path))
      ? []
      : [{ path, isWritten: !mount.readOnly }];
  });
}
