// Stores the Skein versions in a data directory, and which of them is selected to run.

import { existsSync, lstatSync, readdirSync, readFileSync, realpathSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { z } from "zod";
import { type SkeinVersion, skeinVersionSchema } from "../../../api/contract/cluster/upgrade.ts";
import {
  createDirectorySync,
  removeFileSync,
  writeFileAtomicSync,
} from "../../../lib/io/atomic-file.ts";
import { UpgradeError } from "../index.ts";
import { computeBuildStamp, readPackageManifest } from "./package.ts";

/**
 * The installed version reads what any later one writes, so fields may be added but never changed.
 * `trial` is the pending verification, and `of` the version under test.
 */
const stateSchema = z.looseObject({
  installed: z.object({ root: z.string(), stamp: z.string() }),
  current: skeinVersionSchema,
  previous: skeinVersionSchema.optional(),
  round: z.int(),
  trial: z
    .object({
      of: skeinVersionSchema,
      /** Absent in a rollback. */
      round: z.int().optional(),
      watchMs: z.number(),
      /**
       * Once verification has started: the identities of the monitoring process and of the new
       * daemon.
       */
      watcher: z.string().optional(),
      daemon: z.string().optional(),
    })
    .optional(),
  failure: z.string().optional(),
});

export type VersionState = z.infer<typeof stateSchema>;

/** Reads and writes the `versions` folder of a data directory. */
export class VersionStore {
  readonly directory: string;
  readonly #root: string;
  readonly #path: string;

  /** `root` is the calling package: the installed one, or one of the staged versions. */
  constructor(dataDirectory: string, root: string) {
    this.directory = resolve(dataDirectory, "versions");
    this.#root = root;
    this.#path = join(this.directory, "state.json");
  }

  /** The state on disk, whichever installed package it belongs to. */
  lastWritten(): VersionState | undefined {
    return existsSync(this.#path) ? this.#parse(readFileSync(this.#path, "utf8")) : undefined;
  }

  /** Undefined before the first upgrade, and when another package has been installed since. */
  stored(): VersionState | undefined {
    const state = this.lastWritten();
    if (state === undefined) return undefined;
    if (dirname(this.#root) === realpathSync(this.directory)) return state;
    const installed = this.#describeOwnPackage();
    return installed.stamp === state.installed.stamp ? { ...state, installed } : undefined;
  }

  read(): VersionState {
    return (
      this.stored() ?? {
        installed: this.#describeOwnPackage(),
        current: { ...readPackageVersion(this.#root), isInstalled: true },
        round: 0,
      }
    );
  }

  write(state: VersionState): void {
    createDirectorySync(this.directory);
    writeFileAtomicSync(this.#path, `${JSON.stringify(state, undefined, 2)}\n`, { isShared: true });
  }

  /**
   * Called after the daemon has started: points the CLI at its version, and removes stale state.
   */
  finalize(): void {
    const state = this.stored();
    if (state === undefined) removeFileSync(this.#path);
    const isUpgraded = state !== undefined && !state.current.isInstalled;
    redirectCli(
      this.directory,
      isUpgraded ? { from: state.installed.root, to: state.current.name } : undefined,
    );
  }

  rootOf({ name, isInstalled }: SkeinVersion): string {
    return isInstalled ? this.read().installed.root : join(this.directory, name);
  }

  staged(): string[] {
    return existsSync(this.directory)
      ? readdirSync(this.directory).filter((name) => /^\d/.test(name))
      : [];
  }

  /** Throws if another user could modify these programs, which run with the daemon's privileges. */
  requireSecure(): void {
    const { directory } = this;
    const versions = this.staged().map((name) => join(directory, name));
    const problem = findInsecurePath([dirname(directory), directory, this.#path, ...versions]);
    if (problem === undefined) return;
    throw new UpgradeError(
      "conflict",
      `Refusing to run a version from ${directory}: ${problem}, so its programs could be replaced. Make it owned by the daemon's user and writable by no one else.`,
    );
  }

  #describeOwnPackage(): VersionState["installed"] {
    return { root: this.#root, stamp: computeBuildStamp(this.#root) };
  }

  #parse(text: string): VersionState {
    try {
      return stateSchema.parse(JSON.parse(text));
    } catch (cause) {
      throw new UpgradeError(
        "invalid",
        `${this.#path} is corrupt. Remove it to run the installed version.`,
        { cause },
      );
    }
  }
}

export function readPackageVersion(root: string): SkeinVersion {
  const { version, skein } = readPackageManifest(root);
  return { name: version, rules: skein.rules };
}

/** Makes `bin/skein` of the package in `from` delegate to version `to` in this directory. */
export function redirectCli(
  directory: string,
  redirect: { readonly from: string; readonly to: string } | undefined,
): void {
  const path = join(directory, "command");
  if (redirect === undefined) removeFileSync(path);
  else writeFileAtomicSync(path, `${redirect.to} ${redirect.from}\n`, { isShared: true });
}

const writableByOthers = 0o022;
/** The sticky bit, as on /tmp, keeps users from renaming each other's entries. */
const sticky = 0o1000;

/**
 * Describes how a user other than this one or root could modify one of `paths`, or returns
 * undefined. For root, ancestors are checked too, since write access to one allows replacing the
 * whole tree.
 */
function findInsecurePath(paths: readonly string[]): string | undefined {
  const user = process.getuid?.() ?? 0;
  const own = paths.flatMap((path) => (existsSync(path) ? [path, realpathSync(path)] : []));
  const ancestors = user === 0 ? own.flatMap(listAncestors) : [];
  for (const path of new Set([...own, ...ancestors])) {
    const found = lstatSync(path);
    if (found.uid !== 0 && found.uid !== user) return `${path} belongs to user ${found.uid}`;
    const isHarmless = found.isSymbolicLink() || (!own.includes(path) && found.mode & sticky);
    if (found.mode & writableByOthers && !isHarmless) return `${path} is writable by other users`;
  }
  return undefined;
}

function listAncestors(path: string): readonly string[] {
  const parent = dirname(path);
  return parent === path ? [] : [parent, ...listAncestors(parent)];
}
