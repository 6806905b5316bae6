// Deploys by commits to a repository that a source follows.

import { messageOf } from "../../../src/lib/index.ts";
import type { DrillCluster, DrillRepository } from "./cluster.ts";
import type { Deployer, DirectDeployer } from "./deployers.ts";
import type { Observer } from "./observer.ts";
import { type Component, type Format, hasMistake, type Release } from "./release.ts";

export class GitDeployer implements Deployer {
  readonly scalesByDeploy = true;
  readonly #format: Format;
  readonly #cluster: DrillCluster;
  readonly #observer: Observer;
  /** Has the files, and does what no commit can. */
  readonly #direct: DirectDeployer;
  readonly #repository: DrillRepository;
  #committed: Release | undefined;

  constructor(format: Format, cluster: DrillCluster, observer: Observer, direct: DirectDeployer) {
    this.#format = format;
    this.#cluster = cluster;
    this.#observer = observer;
    this.#direct = direct;
    this.#repository = cluster.repository;
  }

  async install(release: Release, replicas: number): Promise<void> {
    await this.#repository.commit(this.#direct.filesOf(release, replicas));
    if (this.#committed === undefined) {
      const grant = await this.#direct.authorizeSource();
      await this.#source("add", this.#repository.access, ...grant, "--interval=3s", "--detach");
    } else {
      await this.#source("resume");
      await this.#source("sync", "--detach");
    }
    this.#committed = release;
    await this.#awaitSync();
  }

  async deploy(release: Release, replicas: number): Promise<boolean> {
    await this.#repository.commit(this.#direct.filesOf(release, replicas));
    try {
      await this.#awaitSync();
    } catch (error) {
      if (!hasMistake(release) || !messageOf(error).includes("typo")) throw error;
      await this.#repository.git("revert", "--no-edit", "HEAD");
      await this.#awaitSync();
      return false;
    }
    this.#committed = release;
    return true;
  }

  /** Reverts all commits since that release, except those that scaled it. */
  async rollBack(release: Release, _component: Component, replicas: number): Promise<void> {
    await this.deploy(release, replicas);
  }

  async scale(replicas: number): Promise<void> {
    if (this.#committed) await this.deploy(this.#committed, replicas);
  }

  async remove(): Promise<void> {
    await this.#source("suspend");
    await this.#direct.remove();
    // `down` removes a namespace with its source, while `helm uninstall` leaves both.
    if (this.#format === "compose") this.#committed = undefined;
  }

  async destroy(): Promise<void> {
    await this.#source("suspend");
    await this.#direct.destroy();
  }

  async restore(): Promise<void> {
    await this.#direct.restore();
    await this.#source("resume");
    await this.#awaitSync();
  }

  async #source(command: string, ...flags: readonly string[]): Promise<void> {
    await this.#cluster.storage.skein(["source", command, this.#format, ...flags].join(" "));
  }

  /** Throws if the last commit is refused for a typo. Other failures get time for their retries. */
  async #awaitSync(): Promise<void> {
    const commit = await this.#repository.git("rev-parse", "HEAD");
    await this.#observer.until(async () => {
      const request = { params: { namespace: this.#format }, signal: this.#observer.signal };
      const source = await this.#cluster.storage.api().call("getSource", request);
      const { phase, synced, attemptedCommit, error } = source;
      if (phase === "failed" && attemptedCommit === commit && error?.message.includes("typo"))
        throw new Error(error.message);
      const isSynced = synced?.commit === commit && phase !== "syncing" && phase !== "failed";
      return isSynced ? undefined : `the source is ${phase}: ${error?.message}`;
    });
  }
}
