// The cache, the checker and the rescan loop over the real state machine, in virtual time.

import { hash as computeHash } from "node:crypto";
import { createImageChecker } from "../../../../src/features/policy/images/check-images.ts";
import type { Verdict } from "../../../../src/features/policy/images/image-check.ts";
import { RescanLoop } from "../../../../src/features/policy/images/rescan-loop.ts";
import { VerdictCache } from "../../../../src/features/policy/images/verdict-cache.ts";
import { Cell, raceAbort, silentLogger } from "../../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../../src/model/spec/index.ts";
import type { PolicySpec } from "../../../../src/model/state/automation/policy.ts";
import { findAutomation } from "../../../../src/model/state/automation/records.ts";
import { apply } from "../../../../src/model/state/fsm/apply.ts";
import {
  type ClusterState,
  type Command,
  maxClusterVersion,
} from "../../../../src/model/state/index.ts";
import { VirtualClock } from "../../../agent/virtual-clock.ts";
import { clusterOf, serviceSpec, template } from "../../../builders.ts";

export const hourMs = 3_600_000;
export const scanner = { hook: { command: ["scan"] } };
const hash = (text: string) => computeHash("sha256", text);

export function image(number: number, name = "web:1"): string {
  return `${name}@sha256:${String(number).padStart(64, "0")}`;
}

export function service(number: number, more: Partial<ServiceSpec> = {}): ServiceSpec {
  return serviceSpec({ template: template({ image: image(number) }), ...more });
}

export class CheckedCluster {
  readonly clock = new VirtualClock();
  readonly state = new Cell<ClusterState>({ ...clusterOf("n1"), rules: maxClusterVersion });
  /** The image of each run of the program. */
  readonly runs: string[] = [];
  outcomeOf = (_image: string): Verdict["outcome"] => "allowed";
  scanMs = 100;
  hasQuorum = true;
  #leader = this.#startLeader();

  constructor(checks: Partial<PolicySpec> = { scanner }) {
    this.setPolicy(checks);
  }

  get findings(): readonly string[] {
    const findings = findAutomation(this.state.get(), "policy", "p")?.status?.findings ?? [];
    return findings
      .flatMap(({ outcome, services }) => services.map((name) => `${name} ${outcome}`))
      .sort();
  }

  setPolicy(checks: Partial<PolicySpec>): void {
    const spec = { mode: "enforce", rescanMs: hourMs, ...checks } as const;
    this.commit({ kind: "put_automation", record: { kind: "policy", name: "p", spec } });
  }

  commit(command: Command) {
    const { state, outcome } = apply(this.state.get(), this.state.get().index + 1, command);
    this.state.set(state);
    return outcome;
  }

  async deploy(...specs: readonly ServiceSpec[]): Promise<void> {
    this.commit({ kind: "put_services", specs, nowMs: this.clock.now() });
    await this.clock.advance(5_000);
  }

  /** Takes a minute, and returns the outcome for each spec. */
  async admit(...specs: readonly ServiceSpec[]): Promise<string> {
    const { state, clock } = this;
    const { cache } = this.#leader;
    const checkImages = createImageChecker({
      state,
      clock,
      hash,
      poll: (check, { signal }) => raceAbort(cache.get(check), signal),
    });
    const results = specs.map((spec) =>
      checkImages("p", spec, { waitMs: 60_000, signal: new AbortController().signal }),
    );
    await clock.advance(60_000);
    return (await Promise.all(results)).map(([finding]) => finding?.outcome ?? "allowed").join(" ");
  }

  async changeLeader(): Promise<void> {
    await this.#leader.loop[Symbol.asyncDispose]();
    this.#leader = this.#startLeader();
  }

  #startLeader() {
    const { state, clock } = this;
    const signal = AbortSignal.any([]);
    const cache = new VerdictCache({
      clock,
      signal,
      run: async (check) => {
        this.runs.push(check.image);
        await clock.sleep(this.scanMs, { signal });
        return { outcome: this.outcomeOf(check.image), cause: "it has CVE-1", remedy: "Fix it." };
      },
    });
    const submit = async (command: Command) => {
      // An entry may commit after its leader is gone.
      await clock.sleep(50, { signal });
      return this.commit(command);
    };
    const loop = new RescanLoop({
      state,
      clock,
      hash,
      cache,
      logger: silentLogger,
      submit: async (command, options) => {
        if (!this.hasQuorum) throw new Error("no quorum");
        return await raceAbort(submit(command), options.signal);
      },
    });
    return { cache, loop };
  }
}
