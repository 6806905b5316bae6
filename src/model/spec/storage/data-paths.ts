// Classifies the host paths that a task mounts: application data, IPC with other tasks, or system
// paths.

import { mountsOf } from "../pod.ts";
import type { MountSpec, TaskTemplate } from "../service-spec.ts";
import { joinPosixPath } from "./posix-paths.ts";
import { bindSourceOf } from "./volume-drivers.ts";

/**
 * System paths that every host has. Manifests often mount them without `:ro` although they only
 * read.
 */
const systemPaths = [
  /^\/(?:|tmp|etc|var\/log|etc\/(?:localtime|timezone|hosts|hostname|machine-id|passwd|group))$/,
  /^\/(?:dev|proc|sys|(?:var\/)?run(?!\/media\/)|lib\/modules|usr\/s?bin)(?:\/|$)/,
  /^\/(?:usr\/share\/zoneinfo|etc\/ssl\/certs)(?:\/|$)/,
  /^\/var\/lib\/docker(?:\/containers|\/volumes)?$/,
];

/** Returns the normalized host paths that may hold application data. */
export function dataPaths(
  mounts: readonly MountSpec[],
): readonly { readonly path: string; readonly isWritten: boolean }[] {
  return mounts.flatMap((mount) => {
    const path = hostPathOf(mount);
    return path === undefined || systemPaths.some((each) => each.test(path))
      ? []
      : [{ path, isWritten: !mount.readOnly }];
  });
}

/** The absolute host path of a mount, normalized. */
export function hostPathOf(mount: MountSpec): string | undefined {
  const source = bindSourceOf(mount);
  return source?.startsWith("/") ? joinPosixPath("/", `.${source}`) : undefined;
}

/** The share id of any path on a network file system. */
export const networkShareId = "network";

const runtimePath = /^\/(?:tmp$|dev\/(?:shm|mqueue)(?:\/|$)|run\/)/;
const systemSocket = /^\/run\/(?:docker|podman|containerd|dbus|udev|systemd|user|log)(?:[./]|$)/;

/**
 * Returns the paths, other than data directories, through which tasks on one node can communicate:
 * directories for sockets and shared memory, and the host's namespaces, spelled as in `/proc`.
 */
export function rendezvousPaths(template: TaskTemplate): ReturnType<typeof dataPaths> {
  const directories = mountsOf(template).flatMap((mount) => {
    const path = hostPathOf(mount)?.replace(/^\/var\/run\//, "/run/") ?? "";
    return runtimePath.test(path) && !systemSocket.test(path)
      ? [{ path, isWritten: !mount.readOnly }]
      : [];
  });
  const modes = { net: template.networkMode, ipc: template.engine?.ipc, pid: template.engine?.pid };
  const namespaces = Object.entries(modes)
    .filter(([, mode]) => mode === "host")
    .map(([name]) => ({ path: `/proc/1/ns/${name}`, isWritten: true }));
  return [...directories, ...namespaces];
}
