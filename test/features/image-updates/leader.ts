// The loop for newer images on the leader of a fake cluster, in virtual time.

import type { Test } from "tap";
import {
  type ImageSources,
  startUpdateLoop,
} from "../../../src/features/image-updates/update-loop.ts";
import { Cell, serviceKey, silentLogger } from "../../../src/lib/index.ts";
import type { ServiceSpec, TaskTemplate } from "../../../src/model/spec/index.ts";
import { listNewerImages } from "../../../src/model/state/automation/newer-images.ts";
import { findAutomation } from "../../../src/model/state/automation/records.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command, Outcome } from "../../../src/model/state/index.ts";
import { releasesOf } from "../../../src/model/state/releases/release.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { serviceSpec } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";

export const hourMs = 3_600_000;
export const dayMs = 25 * hourMs;
/** Shorter than the timeout of a check, which must not pass during a real request. */
const stepMs = 20_000;

export function specOf(
  name: string,
  template: Partial<TaskTemplate>,
  fields: Partial<ServiceSpec> = {},
): ServiceSpec {
  const base = serviceSpec({ name });
  const update = { ...base.update, failureAction: "rollback" } as const;
  return { ...base, update, template: { ...base.template, ...template }, ...fields };
}

export class Leader {
  /** The containers of these images fail. */
  readonly broken = new Set<string>();
  readonly brokenJobs = new Set<string>();
  readonly world = new FakeCluster(["n1", "n2"], {
    behaviourOf: (image, task) => {
      if (this.broken.has(image)) return "fails";
      if (task.run === undefined) return "serves";
      return this.brokenJobs.has(image) ? "fails" : "completes";
    },
  });
  readonly clock = new VirtualClock(this.world.now);
  readonly state = new Cell(this.world.state);
  readonly settings: { imageUpdateCheck?: "off" } = {};
  /** Stands for admission. */
  refuses: (command: Command) => boolean = () => false;
  readonly #openTag: ImageSources["openTag"];
  readonly #requests = new Set<Promise<unknown>>();
  #loop: AsyncDisposable;
  #busyUntilMs = 0;

  constructor(t: Test, openTag: ImageSources["openTag"]) {
    this.#openTag = openTag;
    const spec = { format: "json", severity: "warning" } as const;
    this.commit({ kind: "put_automation", record: { kind: "receiver", name: "ops", spec } });
    this.#loop = this.#start();
    t.teardown(() => this.#loop[Symbol.asyncDispose]());
  }

  commit(command: Command): Outcome {
    const { state, outcome } = apply(this.world.state, this.world.state.index + 1, command);
    if (state.services !== this.world.state.services) this.#busyUntilMs = this.world.now + 120_000;
    this.world.state = state;
    this.state.set(state);
    return outcome;
  }

  async deploy(...specs: ServiceSpec[]): Promise<void> {
    const outcome = this.commit({ kind: "put_services", specs, nowMs: this.world.now });
    if (outcome.kind === "rejected") throw new Error(outcome.message);
    await this.run(2 * stepMs);
  }

  async run(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
      await this.clock.advance(stepMs);
      while (this.#requests.size > 0) {
        await Promise.allSettled(this.#requests);
        await this.clock.advance(0);
      }
      if (this.world.now < this.#busyUntilMs) this.world.run(stepMs, undefined, 1_000);
      else this.world.now += stepMs;
      this.state.set(this.world.state);
    }
  }

  /** Loses all that is not replicated, as a change of leader does. */
  async restart(): Promise<void> {
    await this.#loop[Symbol.asyncDispose]();
    this.#loop = this.#start();
  }

  #service(name: string) {
    const service = this.state.get().services.get(serviceKey("shop", name));
    if (service === undefined) throw new Error(`${name} is not deployed`);
    return service;
  }

  spec(name: string): ServiceSpec {
    return this.#service(name).spec;
  }

  image(name: string): string {
    return this.spec(name).template.image;
  }

  newer(name: string) {
    return listNewerImages(this.state.get(), this.#service(name));
  }

  /** The outcomes of the automatic updates. */
  updates(): string[] {
    return releasesOf(this.state.get(), "shop")
      .filter(({ cause }) => cause === "image_update")
      .map(({ outcome }) => outcome);
  }

  /** Empties the receiver's outbox, as a delivery does. */
  takeMessages(name = "ops"): string[] {
    const receiver = findAutomation(this.state.get(), "receiver", name);
    if (receiver === undefined) throw new Error(`${name} is no receiver`);
    const record = { kind: "receiver", name, spec: receiver.spec, status: { outbox: [] } } as const;
    this.commit({ kind: "put_automation", record });
    return receiver.status?.outbox.map(({ summary }) => summary) ?? [];
  }

  #start(): AsyncDisposable {
    return startUpdateLoop({
      state: this.state,
      observations: { get: () => this.world.observations, subscribe: () => () => undefined },
      settings: this.settings,
      submit: async (command) =>
        this.refuses(command)
          ? { kind: "rejected", code: "conflict", message: "The image is not signed." }
          : this.commit(command),
      openTag: async (...args) => {
        const source = await this.#track(this.#openTag(...args));
        return {
          resolveTag: () => this.#track(source.resolveTag()),
          listManifests: (...args) => this.#track(source.listManifests(...args)),
        };
      },
      clock: this.clock,
      logger: silentLogger,
    });
  }

  #track<Result>(request: Promise<Result>): Promise<Result> {
    this.#requests.add(request);
    return request.finally(() => this.#requests.delete(request));
  }
}
