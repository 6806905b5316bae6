// A service that updates itself from a simulated registry, whichever node leads.

import { startUpdateLoop } from "../../src/features/image-updates/update-loop.ts";
import { type Random, randomBelow, serviceKey } from "../../src/lib/index.ts";
import { runWhile } from "../../src/lib/run-while.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { listNewerImages } from "../../src/model/state/automation/newer-images.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import { releasesOf } from "../../src/model/state/releases/release.ts";
import type { NodeContext } from "../../src/node/context.ts";
import { brokenDigest, SpecGenerator } from "./services.ts";

type Deps = Pick<
  NodeContext,
  "state" | "observations" | "isLeader" | "submit" | "clock" | "logger"
>;

/** A separate namespace, because an update waits for the other releases of its project. */
const namespace = "follows";
const key = serviceKey(namespace, "web");
const [firstDigest, fixedDigest] = ["1", "2"].map((digit) => `sha256:${digit.repeat(64)}`);

export class FollowedTag {
  readonly #random: Random;
  #digest = firstDigest;

  constructor(random: Random) {
    this.#random = random;
  }

  createSpec(): ServiceSpec {
    const features = { hasJobs: false, hasFences: false, hasPriorities: false };
    const spec = new SpecGenerator(this.#random, features).steady("web");
    const template = { ...spec.template, image: `web:1@${firstDigest}`, pullPolicy: "every_1m" };
    return { ...spec, namespace, template, autoUpdate: true };
  }

  push(kind: "broken" | "fixed"): void {
    this.#digest = kind === "broken" ? brokenDigest : fixedDigest;
  }

  /** The registry is slow, and fails some requests. */
  startLoop(deps: Deps, reportViolation: (text: string) => void): void {
    const openTag: Parameters<typeof startUpdateLoop>[0]["openTag"] = async (_, __, options) => ({
      resolveTag: async () => {
        await deps.clock.sleep(randomBelow(this.#random, 5_000), options);
        if (this.#random.next() < 0.1) throw new Error("the registry did not respond");
        return String(this.#digest);
      },
      listManifests: async (digest, platforms) => new Map(platforms.map((each) => [each, digest])),
    });
    runWhile({
      ...deps,
      name: "the checks for newer images",
      watch: [deps.isLeader],
      isNeeded: () => deps.isLeader.get(),
      start: async () => startUpdateLoop({ ...deps, settings: {}, openTag }),
    });
    deps.state.subscribe(() => {
      const releases = releasesOf(deps.state.get(), namespace);
      const updates = releases.filter(({ cause }) => cause === "image_update");
      const pushes = [firstDigest, brokenDigest, fixedDigest].indexOf(this.#digest);
      if (updates.length > pushes) reportViolation("an image was deployed twice");
    });
  }

  /** Whether the update to the last push has ended as it should. */
  hasSettled(state: ClusterState): boolean {
    const service = state.services.get(key);
    if (service === undefined) return false;
    if (this.#digest === brokenDigest)
      return listNewerImages(state, service)[0]?.update === "failed";
    const hasSucceeded = releasesOf(state, namespace).at(-1)?.outcome === "succeeded";
    return hasSucceeded && service.spec.template.image === `web:1@${this.#digest}`;
  }
}
