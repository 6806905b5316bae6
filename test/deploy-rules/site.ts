// A host and its present cluster, with the operations that are the same for every way to deploy.

import type { ApiClient } from "../../src/api/client/client.ts";
import { createLocalClient } from "../../src/automation/local-client/io/local-client.ts";
import { prepareRestore } from "../../src/cli/backup/restore-state.ts";
import { parseBackup, serializeBackup } from "../../src/client/backup/backup-format.ts";
import { saveBlobs } from "../../src/client/backup/backup-synced-files.ts";
import { collectBackup } from "../../src/client/backup/collect-backup.ts";
import { generateBackupKeys } from "../../src/features/secrets/io/passphrase.ts";
import { formatAuthor, type Grant } from "../../src/model/state/index.ts";
import { releasesOf } from "../../src/model/state/releases/release.ts";
import { generateTokenSecret } from "../../src/node/pki/tokens.ts";
import { quietSession } from "../cli/views.ts";
import { type Cluster, startCluster } from "./cluster.ts";
import { Host } from "./host.ts";

/** Ann is an admin, and Bob has a deploy token. */
export const users = ["ann", "bob"] as const;
export type User = (typeof users)[number];

/** Longer than the pauses between the steps of a rollout. */
const quietMs = 6_000;
/** Ends the wait for a version that crashes for ever. */
const maxRestlessMs = 40_000;
const maxReleaseMs = 3_600_000;

export class Site implements AsyncDisposable {
  readonly host: Host;
  cluster: Cluster;

  private constructor(host: Host, cluster: Cluster) {
    this.host = host;
    this.cluster = cluster;
  }

  static async start(rules?: number): Promise<Site> {
    const host = new Host();
    const site = new Site(host, await startCluster(host, rules));
    await site.#awaitReport();
    return site;
  }

  get releases() {
    return releasesOf(this.cluster.state.get(), "shop");
  }

  async signIn(user: User) {
    const { submit, signal } = this.cluster;
    if (user === "ann")
      return { author: formatAuthor(undefined), grant: { role: "admin" } as Grant, signal };
    const grant: Grant = { role: "deploy" };
    const { stored } = generateTokenSecret({ isKey: false });
    const token = { ...stored, ...grant, expiresAtMs: 2 ** 50, createdAtMs: 0 };
    await submit({ kind: "put_token", token }, { signal });
    return { author: formatAuthor(stored.id), grant, signal };
  }

  /** Calls the API with validation and access control, but without HTTP. */
  async openSession(user: User) {
    const { api, content, clock } = this.cluster;
    const client = {
      ...createLocalClient(api, await this.signIn(user)),
      download: ({ digest }: { readonly digest: string }) => content.read(digest),
    };
    return quietSession(client as unknown as ApiClient, { now: clock.now });
  }

  /** After a first deploy that has failed, a release may wait for the broken service's repair. */
  get #isReleasing(): boolean {
    const outcomes = this.releases.map(({ outcome }) => outcome);
    const hasNeverWorked = outcomes.includes("failed") && !outcomes.includes("succeeded");
    const isWaiting = hasNeverWorked && this.cluster.api.facts().pending.size > 0;
    return outcomes.includes("active") && !isWaiting;
  }

  /** Lets time pass until no release is under way, and the desired state has stopped changing. */
  async settle(): Promise<void> {
    const { state, clock } = this.cluster;
    const startMs = clock.now();
    let [index, changedAtMs, releasedAtMs] = [state.get().index, startMs, startMs];
    await this.host.runUntil(() => {
      const nowMs = clock.now();
      if (nowMs - startMs > maxReleaseMs) throw new Error("A release does not end.");
      if (state.get().index !== index) [index, changedAtMs] = [state.get().index, nowMs];
      if (this.#isReleasing) releasedAtMs = nowMs;
      const isQuiet = nowMs - Math.max(changedAtMs, releasedAtMs) >= quietMs;
      return isQuiet || nowMs - releasedAtMs >= maxRestlessMs;
    });
  }

  /** Backs the cluster up, and restores it into a new one. The host keeps images and volumes. */
  async restore(): Promise<void> {
    const { lock, seed } = generateBackupKeys();
    const session = await this.openSession("ann");
    const saved = await collectBackup(session, lock);
    const file = serializeBackup({ ...saved, ...(await saveBlobs(session, saved.services)) });
    await this.cluster[Symbol.asyncDispose]();
    for (const { id } of this.host.engine.containers) this.host.engine.remove(id);
    this.cluster = await startCluster(this.host);
    await this.#awaitReport();
    const content = parseBackup(Buffer.from(file), "backup");
    const { store } = await prepareRestore(await this.openSession("ann"), content, seed);
    await this.host.runDuring(store());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
    this.host[Symbol.dispose]();
  }

  #awaitReport(): Promise<void> {
    return this.host.runUntil(() => this.cluster.observations.get().reports.size > 0);
  }
}
