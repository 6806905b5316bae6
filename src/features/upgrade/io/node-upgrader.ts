// Handles the steps of an upgrade on one node: lock, stage, switch and roll back.

import { existsSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import {
  type ReleasePackage,
  type UpgradeRequest,
  type UpgradeStatus,
  upgradeClaimTtlMs,
} from "../../../api/contract/cluster/upgrade.ts";
import { createDirectorySync, writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { requireClusterVersionSupport, UpgradeError } from "../index.ts";
import { pinnedNode, readPackageManifest } from "./package.ts";
import { type ReadBlob, stageRelease } from "./stage.ts";
import { readPackageVersion, type VersionState, type VersionStore } from "./version-store.ts";

type NodeUpgraderOptions = {
  readonly versions: VersionStore;
  readonly read: ReadBlob;
  /** Relaunches the daemon, which starts the verification. */
  readonly restart: () => Promise<void>;
  readonly clusterVersion: () => number;
};

/** The node's side of an upgrade. All of its state is on disk and survives a daemon restart. */
export class NodeUpgrader {
  readonly #options: NodeUpgraderOptions;
  readonly #versions: VersionStore;
  #staging: Promise<void> | undefined;

  constructor(options: NodeUpgraderOptions) {
    this.#options = options;
    this.#versions = options.versions;
  }

  async handle(request: UpgradeRequest): Promise<UpgradeStatus> {
    // Fail now: the launcher makes the same check, but only after the daemon has stopped.
    if (request.kind !== "look") this.#versions.requireSecure();
    switch (request.kind) {
      case "look":
        break;
      case "claim":
        this.#claim(request);
        break;
      case "release":
        if (this.#holder()?.run === request.run) rmSync(this.#claimPath);
        break;
      case "stage":
        await this.#stage(request.parcel);
        break;
      case "switch": {
        const { name, round, watchMs } = request;
        if (!this.#versions.staged().includes(name))
          throw new UpgradeError(
            "conflict",
            `${name} is not staged on this node. Run the upgrade again to send the package.`,
          );
        await this.#startVerification({
          of: readPackageVersion(join(this.#versions.directory, name)),
          round,
          watchMs,
        });
        break;
      }
      case "back": {
        const { previous } = this.#versions.read();
        if (previous === undefined)
          throw new UpgradeError(
            "conflict",
            "There is no upgrade to roll back. To change the version, upgrade to that package.",
          );
        await this.#startVerification({ of: previous, watchMs: request.watchMs });
        break;
      }
    }
    return this.status();
  }

  status(): UpgradeStatus {
    const { current, previous, round, trial: verification, failure } = this.#versions.read();
    return {
      current,
      previous,
      round,
      onTrial: verification && { name: verification.of.name, watchMs: verification.watchMs },
      failure,
      staged: this.#versions.staged(),
      node: pinnedNode(readPackageManifest(this.#versions.rootOf(current)), process.arch),
      arch: process.arch,
      rulesInForce: this.#options.clusterVersion(),
    };
  }

  /**
   * Stages one package at a time. A caller that joins the staging of another package has to retry.
   */
  #stage(release: ReleasePackage): Promise<void> {
    const { current, previous, trial: verification } = this.#versions.read();
    this.#staging ??= stageRelease(release, {
      directory: this.#versions.directory,
      kept: [current.name, previous?.name, verification?.of.name],
      read: this.#options.read,
    }).finally(() => {
      this.#staging = undefined;
    });
    return this.#staging;
  }

  async #startVerification(verification: NonNullable<VersionState["trial"]>): Promise<void> {
    const state = this.#versions.read();
    if (state.trial !== undefined)
      throw new UpgradeError(
        "conflict",
        `${state.trial.of.name} is still being verified on this node. Wait for the result, then try again.`,
      );
    if (state.current.name === verification.of.name) return;
    requireClusterVersionSupport(verification.of, this.#options.clusterVersion());
    this.#versions.write({ ...state, trial: verification, failure: undefined });
    try {
      await this.#options.restart();
    } catch (error) {
      this.#versions.write(state);
      throw error;
    }
  }

  get #claimPath(): string {
    return join(this.#versions.directory, "claim");
  }

  #holder() {
    const path = this.#claimPath;
    if (!existsSync(path) || Math.abs(Date.now() - statSync(path).mtimeMs) > upgradeClaimTtlMs)
      return undefined;
    const [run, by] = readFileSync(path, "utf8").split("\n");
    return { run, by };
  }

  #claim({ run, by }: { readonly run: string; readonly by: string }): void {
    const holder = this.#holder();
    if (holder !== undefined && holder.run !== run) {
      throw new UpgradeError(
        "conflict",
        `Another upgrade is in progress, started by ${holder.by}. Wait for it to finish; if it was killed, its lock expires within ${formatSeconds(upgradeClaimTtlMs)}.`,
      );
    }
    createDirectorySync(this.#versions.directory);
    writeFileAtomicSync(this.#claimPath, `${run}\n${by}\n`, { isShared: true });
  }
}
