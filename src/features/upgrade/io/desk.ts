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
import { refuseOlderRules, UpgradeError } from "../index.ts";
import { manifestIn, pinnedNode } from "./package.ts";
import { type ReadPiece, stage } from "./stage.ts";
import { type State, type Versions, versionIn } from "./versions.ts";

type DeskOptions = {
  readonly versions: Versions;
  readonly read: ReadPiece;
  /** Relaunches the daemon, which starts the verification. */
  readonly restart: () => Promise<void>;
  readonly rulesInForce?: () => number;
};

/** The node's side of an upgrade. All of its state is on disk and survives a daemon restart. */
export class Desk {
  readonly #options: DeskOptions;
  readonly #versions: Versions;
  #staging: Promise<void> | undefined;

  constructor(options: DeskOptions) {
    this.#options = options;
    this.#versions = options.versions;
  }

  async answer(question: UpgradeRequest): Promise<UpgradeStatus> {
    // Fail now: the launcher makes the same check, but only after the daemon has stopped.
    if (question.kind !== "look") this.#versions.refuseOpen();
    switch (question.kind) {
      case "look":
        break;
      case "claim":
        this.#claim(question);
        break;
      case "release":
        if (this.#holder()?.run === question.run) rmSync(this.#claimPath);
        break;
      case "stage":
        await this.#stage(question.parcel);
        break;
      case "switch": {
        const { name, round, watchMs } = question;
        if (!this.#versions.staged().includes(name))
          throw new UpgradeError("conflict", `${name} is not staged on this node.`);
        await this.#begin({ of: versionIn(join(this.#versions.directory, name)), round, watchMs });
        break;
      }
      case "back": {
        const { previous } = this.#versions.read();
        if (previous === undefined)
          throw new UpgradeError("conflict", "There is no upgrade to roll back.");
        await this.#begin({ of: previous, watchMs: question.watchMs });
        break;
      }
    }
    return this.standing();
  }

  standing(): UpgradeStatus {
    const { current, previous, round, trial, failure } = this.#versions.read();
    return {
      current,
      previous,
      round,
      onTrial: trial && { name: trial.of.name, watchMs: trial.watchMs },
      failure,
      staged: this.#versions.staged(),
      node: pinnedNode(manifestIn(this.#versions.rootOf(current)), process.arch),
      arch: process.arch,
      rulesInForce: this.#options.rulesInForce?.(),
    };
  }

  /**
   * Stages one package at a time. A caller that joins the staging of another package has to retry.
   */
  #stage(parcel: ReleasePackage): Promise<void> {
    const { current, previous, trial } = this.#versions.read();
    this.#staging ??= stage(parcel, {
      directory: this.#versions.directory,
      kept: [current.name, previous?.name, trial?.of.name],
      read: this.#options.read,
    }).finally(() => {
      this.#staging = undefined;
    });
    return this.#staging;
  }

  async #begin(trial: NonNullable<State["trial"]>): Promise<void> {
    const state = this.#versions.read();
    if (state.trial !== undefined)
      throw new UpgradeError(
        "conflict",
        `${state.trial.of.name} is still being verified on this node.`,
      );
    if (state.current.name === trial.of.name) return;
    refuseOlderRules(trial.of, this.#options.rulesInForce?.());
    this.#versions.write({ ...state, trial, failure: undefined });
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
