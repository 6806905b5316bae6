// Runs the source controllers of two nodes on virtual time, with the real state machine. The Git
// server is simulated, and a commit declares two services whose image tag is the commit.

import {
  type SourceController,
  startSourceController,
} from "../../../../src/automation/gitops/controller/source-controller.ts";
import type { SyncStep } from "../../../../src/automation/gitops/controller/source-reconciler.ts";
import { RenderError } from "../../../../src/automation/gitops/render/rendered.ts";
import {
  type Abortable,
  Cell,
  CodedError,
  seededRandom,
  silentLogger,
} from "../../../../src/lib/index.ts";
import { runWhile } from "../../../../src/lib/run-while.ts";
import { findAutomation, toUpdateCommand } from "../../../../src/model/state/automation/records.ts";
import type { SourceSpec } from "../../../../src/model/state/automation/source.ts";
import { completeEntry } from "../../../../src/model/state/automation/source-drift.ts";
import { findLive } from "../../../../src/model/state/automation/source-fingerprints.ts";
import {
  findRunningMigration,
  phaseOf,
  type Source,
} from "../../../../src/model/state/automation/source-phase.ts";
import { apply } from "../../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../../src/model/state/index.ts";
import { WatchedClock } from "../../../agent/watched-clock.ts";
import { clusterOf, serviceSpec, template } from "../../../builders.ts";

export const sourceSpec: SourceSpec = {
  url: "https://git.example.com/shop.git",
  ref: "refs/heads/main",
  path: ".",
  intervalMs: 45_000,
  prunes: true,
  selfHeals: false,
  isSuspended: false,
};

export class SourceWorld implements AsyncDisposable {
  readonly clock = new WatchedClock();
  readonly state = new Cell(clusterOf("n1"));
  /**
   * The commit `broken` does not render, and `refused` is rejected after its first service.
   * `removal` is rejected while a migration runs.
   */
  head: string | undefined = "a";
  isServerDown = false;
  pendingPrune: "awaits_rollout" | "due" | undefined;
  /** The share of proposals whose request or response is lost. */
  lossRate = 0;
  polls = 0;
  activeSyncs = 0;
  /** `COMMIT CORRECTS` for each sync that began. */
  readonly syncs: string[] = [];
  readonly random;
  controller: SourceController | undefined;
  readonly #leaders = [new Cell(true), new Cell(false)];
  readonly #resources = new AsyncDisposableStack();

  constructor(seed = 1) {
    this.random = seededRandom(seed);
    for (const isLeader of this.#leaders) {
      const common = { clock: this.clock, logger: silentLogger };
      const start = async () => {
        this.controller = startSourceController({
          ...common,
          state: this.state,
          isLeader,
          submit: (command) => this.#propose(command),
          remoteKeyOf: ({ spec }) => spec.url,
          listRefs: (_, options) => this.#listRefs(options),
          listPendingPrunes: () => (this.pendingPrune ? [{ state: this.pendingPrune }] : []),
          sync: (...args) => this.#sync(...args),
        });
        return this.controller;
      };
      this.#resources.use(
        runWhile({
          ...common,
          name: "sources",
          watch: [isLeader],
          isNeeded: () => isLeader.get(),
          start,
        }),
      );
    }
  }

  get source(): Source | undefined {
    return findAutomation(this.state.get(), "source", "shop");
  }

  get phase() {
    return this.source && phaseOf(this.state.get(), this.source);
  }

  /** The image tags of all services, such as `b a` halfway through a sync. */
  get deployed(): string {
    return Array.from(this.state.get().services.values(), ({ spec }) =>
      spec.template.image.slice(4),
    ).join(" ");
  }

  commit(command: Command) {
    const { state, outcome } = apply(this.state.get(), this.state.get().index + 1, command);
    this.state.set(state);
    return outcome;
  }

  put(settings: Partial<SourceSpec> = {}, name = "shop"): void {
    this.commit({
      kind: "put_automation",
      record: { kind: "source", name, spec: { ...sourceSpec, ...settings } },
    });
  }

  request(): void {
    const { source } = this;
    if (source)
      this.commit(
        toUpdateCommand(source, { status: { ...source.status, request: source.version } }),
      );
  }

  /** Moves the branch, and sends the webhook. */
  push(commit: string | undefined): void {
    this.head = commit;
    this.controller?.poll("shop");
  }

  deploy(name: string, tag: string, namespace = "shop"): void {
    const spec = serviceSpec({ namespace, name, template: template({ image: `app:${tag}` }) });
    this.commit({ kind: "put_services", specs: [spec], nowMs: this.clock.now() });
  }

  changeLeader(): void {
    for (const each of this.#leaders) each.set(!each.get());
  }

  async run(seconds: number): Promise<void> {
    await this.clock.advance(1_000 * seconds);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#resources.disposeAsync(), this.run(1)]);
  }

  /** As in Raft, a proposal cannot be withdrawn. */
  async #propose(command: Command) {
    const transmit = async () => {
      await this.clock.sleep(20, { signal: new AbortController().signal });
      if (this.random.next() < this.lossRate / 2) throw new Error("no quorum");
    };
    await transmit();
    const outcome = this.commit(command);
    await transmit();
    return outcome;
  }

  async #listRefs(options: Abortable) {
    this.polls += 1;
    const commits = new Map(this.head ? [[sourceSpec.ref, this.head]] : []);
    await this.clock.sleep(100, options);
    if (this.isServerDown) throw new RenderError("fetch_failed", `Poll ${this.polls} failed.`);
    return { commits, defaultBranch: sourceSpec.ref };
  }

  /** Takes a second for each service. */
  async #sync({ name: namespace }: Source, { commit, corrects }: SyncStep, options: Abortable) {
    this.syncs.push(`${commit} ${corrects}`);
    if (commit === "broken") throw new RenderError("render_failed", "The file is broken.");
    if (commit === "removal" && this.source && findRunningMigration(this.state.get(), this.source))
      throw new CodedError("conflict", "A migration runs.", { reason: "migration_running" });
    this.activeSyncs += 1;
    const resources = [];
    try {
      for (const name of ["web", "worker"]) {
        await this.clock.sleep(1_000, options);
        const entry = {
          kind: "service",
          name,
          pending: { digest: commit, index: this.state.get().index },
        };
        this.deploy(name, commit, namespace);
        resources.push(completeEntry(entry, findLive(this.state.get(), namespace, entry)));
        if (commit === "refused") throw new Error("The quota is exceeded.");
      }
    } finally {
      this.activeSyncs -= 1;
    }
    if (this.pendingPrune === "due") this.pendingPrune = undefined;
    const changes = [{ resource: "service/web", action: "update" as const, details: [] }];
    return { subject: commit, inventory: { resources, images: {} }, changes, warnings: [] };
  }
}
