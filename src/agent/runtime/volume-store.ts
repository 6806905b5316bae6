// The interface to an engine's volumes and to the host paths that containers mount.

import type { Abortable } from "../../lib/index.ts";

type StringMap = Readonly<Record<string, string>>;

/** The immutable settings with which a volume is created. */
export type VolumeDefinition = {
  readonly name: string;
  /** Default: `local`. */
  readonly driver?: string | undefined;
  /** Driver options, which may include a password. */
  readonly options?: StringMap | undefined;
  readonly labels?: StringMap | undefined;
  /** If true, it does not get this cluster's label and is never pruned. */
  readonly isForeign?: boolean;
};

export type Volume = {
  readonly name: string;
  readonly driver: string;
  readonly options: StringMap;
  readonly labels: StringMap;
  /** Its directory in the engine's mount namespace, or empty if it has none. */
  readonly mountpoint: string;
  /** See {@link SupersededVolumes}. */
  readonly isSuperseded?: true;
  /** The id of the {@link Reinstatement} that gave it its files. */
  readonly reinstatedBy?: string;
};

/** A container that mounts a volume, whether or not Skein created it. */
export type VolumeUser = {
  readonly volume: string;
  readonly containerId: string;
  readonly name: string;
  readonly isRunning: boolean;
  /** Whether it belongs to a task on this node. */
  readonly isOwn: boolean;
  /** Where the container mounts the volume. */
  readonly target: string;
  /** The container's labels. */
  readonly labels: StringMap;
};

/** An existing volume or path. All fields are absent if the daemon cannot see its files. */
export type StorageState = {
  readonly isEmpty?: true;
  /** No task may start on these files. */
  readonly isSuperseded?: true;
  /** It does not survive a reboot: a socket, or a directory in memory. */
  readonly isEphemeral?: true;
  /** Changes when the directory is deleted and recreated, or its disk is unmounted. */
  readonly identity?: string;
  /** Equal on nodes that see the same files. */
  readonly shareId?: string;
};

/** With `allowsCached`, an expensive result may be several minutes old. */
export type ProbeOptions = Abortable & { readonly allowsCached?: boolean };

export type ReadOptions = Abortable & {
  readonly path?: string;
  /** A directory of the host with a copy of the volume, which is read in its place. */
  readonly copy?: string | undefined;
};

/** Marks anonymous volumes. Set by Docker 23 and later, and by Skein. */
export const anonymousLabel = "com.docker.volume.anonymous";

export function isAnonymousVolume({ name, labels }: Pick<Volume, "name" | "labels">): boolean {
  return anonymousLabel in labels || /^[0-9a-f]{64}$/.test(name);
}

/**
 * All volumes of this host's engine, including foreign ones. Files are read and written as tar
 * archives that preserve owners, modes, links and times, even while containers use them. Methods
 * throw {@link RuntimeError}; `not_found` refers to a volume or a path in it.
 */
export interface VolumeStore {
  readonly superseded: SupersededVolumes;
  list(options: Abortable): Promise<readonly Volume[]>;
  find(name: string, options: Abortable): Promise<Volume | undefined>;
  users(options: Abortable): Promise<readonly VolumeUser[]>;
  /** Returns the size in bytes, or undefined if the engine does not report it. Can be slow. */
  size(name: string, options: Abortable): Promise<number | undefined>;
  /** Creates a volume. An existing one is returned unchanged, even if its settings differ. */
  create(definition: VolumeDefinition, options: Abortable): Promise<Volume>;
  /**
   * Whether the source of a bind mount exists for the engine. A containerized daemon cannot check
   * this directly.
   */
  hasPath(path: string, options: Abortable): Promise<boolean>;
  /** Inspects a volume, or an absolute path of the host. Undefined if it does not exist. */
  probe(source: string, options: ProbeOptions): Promise<StorageState | undefined>;
  /** Creates a missing path as an empty directory owned by root. */
  makePath(path: string, options: Abortable): Promise<void>;
  /**
   * Keeps the engine's prune commands from deleting these volumes, instead of those of the last
   * call. It skips missing ones, and does not stand in the way of `remove`.
   */
  keep(names: readonly string[], options: Abortable): Promise<void>;
  /** Succeeds if the volume does not exist. Fails while any container mounts it. */
  remove(name: string, options: Abortable): Promise<void>;
  /**
   * Streams the whole volume as `./`, `./a`, `./a/b`. With `path` set to `a/b`, streams only that,
   * as `b`.
   */
  read(name: string, options: ReadOptions): AsyncIterable<Uint8Array>;
  /**
   * Extracts an archive over the existing files, and resolves once it is on disk. The entry `./`
   * sets the owner and mode of the volume's root.
   */
  write(name: string, archive: AsyncIterable<Uint8Array>, options: Abortable): Promise<void>;
}

/** `directory` has a volume's current files. A repetition with the same `id` copies nothing. */
export type Reinstatement = { readonly id: string; readonly directory: string };

/**
 * Volumes whose data lives on elsewhere. No container can mount one, but the store still reads its
 * old files. One without any is a placeholder: it only keeps the engine from creating an empty
 * volume of that name, and the store treats it as absent.
 */
export interface SupersededVolumes {
  /** Supersedes a volume, or creates a placeholder if there is none. It may be repeated. */
  mark(definition: VolumeDefinition, options: Abortable): Promise<void>;
  /** Skips those that a stopped container still refers to. */
  removePlaceholders(isSelected: (name: string) => boolean, options: Abortable): Promise<void>;
  /** @throws unless a superseded volume can be reinstated with files of this size. */
  checkReinstatement(name: string, sizeBytes: number, options: Abortable): Promise<void>;
  /** Replaces the old files durably, and only then lets containers mount the volume again. */
  reinstate(name: string, source: Reinstatement, options: Abortable): Promise<void>;
}
