// A project whose releases take their restore points with the real loops, on disks that hold nothing.

import { startReleaseSaving } from "../../../../sim/release-saving.ts";
import type { DataNodes } from "../../../../src/features/backups/release-data/save-steps.ts";
import { Cell, seededRandom, silentLogger } from "../../../../src/lib/index.ts";
import { apply } from "../../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../../src/model/state/index.ts";
import { releasesOf } from "../../../../src/model/state/releases/release.ts";
import { VirtualClock } from "../../../agent/virtual-clock.ts";
import { compileProject, FakeProject } from "../../../scheduler/fake-project.ts";

export const db = (tag = "17") => `postgres:${tag} volumes: ["data:/var/lib/postgresql/data"]`;
/** An application that keeps its data itself, and so stops first. */
export const notes = (tag: string, keys = "") => `notes:${tag} volumes: ["files:/data"], ${keys}`;
export const web = (tag: string, keys = "") => `web:${tag} depends_on: [db], ${keys}`;

export class SavingProject extends FakeProject implements AsyncDisposable {
  readonly refused = new Set<string>();
  /** The steps that the nodes have done, each with the images that served then. */
  readonly steps: string[] = [];
  failsToCopy = false;
  readonly #clock = new VirtualClock();
  readonly #cells = { state: new Cell(this.state), observations: new Cell(this.observations) };
  readonly #loops = new AsyncDisposableStack();

  constructor() {
    super({ awaitsRestorePoints: true });
    const random = seededRandom(1);
    for (const [position, self] of [...this.state.nodes.keys()].entries()) {
      const deps = {
        ...{ self, random, ...this.#cells, clock: this.#clock, logger: silentLogger },
        ...{ isLeader: new Cell(position === 0), isSettled: new Cell(true) },
        submit: async (command: Command) => {
          const { state, outcome } = apply(this.state, this.state.index + 1, command);
          this.state = state;
          this.#cells.state.set(state);
          return { ...outcome, index: state.index };
        },
      };
      this.#loops.use(startReleaseSaving(deps, this.#createNodes()));
    }
  }

  #createNodes(): DataNodes {
    return {
      assess: async (_node, places) =>
        places
          .filter(({ volume }) => this.refused.has(volume))
          .map(({ volume }) => ({ volume, cause: "It is too large." })),
      runStep: async (_node, { step }) => {
        if (this.failsToCopy) throw new Error("The disk has failed.");
        this.steps.push([step, ...this.servingImages].join(" "));
        return {};
      },
      backUp: async (nodeId, volume) => [{ volume, node: nodeId, id: "b1" }],
    };
  }

  get release() {
    return releasesOf(this.state, "shop").at(-1);
  }

  /** Each point as its release and what it has of each volume. */
  get points(): readonly string[] {
    return (this.state.restorePoints ?? []).map(({ release, data }) =>
      [release, ...data.map(({ volume, kind }) => `${kind} ${volume}`).sort()].join(", "),
    );
  }

  /** Those of the tasks, which may be older than those of their services. */
  override get servingImages(): readonly string[] {
    const images = [...this.state.services].flatMap(([key, { templates }]) =>
      this.serving(key).flatMap(({ revision }) => templates.get(revision)?.image ?? []),
    );
    return images.sort();
  }

  async up(services: Parameters<typeof compileProject>[0], ms = 30_000): Promise<void> {
    this.submit({ kind: "put_services", specs: compileProject(services), nowMs: this.now });
    await this.pass(ms);
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 500) {
      this.run(500, () => undefined, 500);
      this.#cells.state.set(this.state);
      this.#cells.observations.set(this.observations);
      await this.#clock.advance(500);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#loops.disposeAsync();
  }
}
