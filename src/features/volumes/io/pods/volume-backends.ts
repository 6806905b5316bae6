// Creates and erases the data of provisioned volumes: in the engine, a plugin or an NFS share.

import { lookup } from "node:dns/promises";
import { posix } from "node:path";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { runCommand } from "../../../../lib/io/run-command.ts";
import { isSharedVolume, storageKind } from "../../../../model/spec/index.ts";
import { originalSuffix } from "../../../../model/spec/storage/pool-names.ts";
import {
  awaitsErasure,
  type PersistentVolume,
  volumesWithSource,
} from "../../../../model/state/claims/claims.ts";
import { usesOfVolume } from "../../../../model/state/index.ts";
import type { LocalVolumes } from "../local-volumes.ts";
import type { VolumeDeps } from "../volume-deps.ts";

type Mount = PersistentVolume["record"]["mount"];

export function volumeBackends(deps: VolumeDeps, local: LocalVolumes) {
  /** Volumes whose failed deletion has its event, so that retries add none. */
  const reported = new Set<string>();
  return {
    async create(mount: Mount, options: Abortable): Promise<void> {
      if (storageKind(mount.driver) === "server") await runInShare(mount, "create", options);
    },
    async erase(mount: Mount, options: Abortable): Promise<void> {
      const { source: name, driver } = mount;
      await deps.catchUp(options);
      const state = deps.state.get();
      const isLocked = state.volumeLocks?.some(({ volumes }) => volumes.includes(name));
      if (
        isLocked ||
        usesOfVolume(state, name).length > 0 ||
        !volumesWithSource(state, name).some(awaitsErasure)
      )
        throw new Error(`The volume ${name} is in use. It is deleted when that ends.`);
      // An engine asks a plugin only to remove the volumes that it knows.
      if (isSharedVolume(mount))
        await local.store.create({ name, driver: driver?.name, options: driver?.options }, options);
      if (
        local.isPooled(name) &&
        (await local.store.find(name + originalSuffix, options))?.isSuperseded
      )
        await local.erase(name + originalSuffix, options);
      await local.erase(name, options);
      await local.markComplete(name);
      if (storageKind(driver) === "server")
        await runInShare(mount, "delete", options).catch((error: unknown) => {
          options.signal.throwIfAborted();
          if (!reported.has(name)) deps.recordEvent("VolumeReclaimFailed", name, messageOf(error));
          reported.add(name);
          throw error;
        });
      reported.delete(name);
      deps.recordEvent(
        "VolumeRemoved",
        name,
        `The volume ${name} on ${local.node} was removed with its claim.`,
      );
    },
  };
}

const shareCommands = {
  create: ["mkdir", "-p", "-m", "777"],
  delete: ["rm", "-rf", "--one-file-system"],
};

/** Mounts the parent of a volume's directory as the engine would, in a namespace that cannot leak. */
async function runInShare(
  { source, driver }: Mount,
  action: keyof typeof shareCommands,
  options: Abortable,
) {
  const { o = "", device = "" } = driver?.options ?? {};
  const server = /(?:^|,)addr=([^,]*)/.exec(o)?.[1] ?? "";
  const share = `:${posix.dirname(device.slice(1))}`;
  const script = 'mount -i -t nfs -o "$1" "$2" /tmp && shift 2 && exec "$@"';
  const command = [...shareCommands[action], `/tmp/${source}`];
  try {
    const resolved = o.replace(`addr=${server}`, `addr=${(await lookup(server)).address}`);
    await runCommand(
      ["unshare", "--mount", "sh", "-c", script, "sh", resolved, share, ...command],
      options,
    );
  } catch (cause) {
    options.signal.throwIfAborted();
    throw new Error(
      `Cannot ${action} the directory ${source} in the NFS share ${server}${share}: ${messageOf(cause)}. Check the class's mountOptions, and whether the export needs no_root_squash.`,
      { cause },
    );
  }
}
