import type { PlantedGossipBug } from "./planted-bugs.ts";

export const plantedOverloadBugs: readonly PlantedGossipBug[] = [
  {
    name: "broadcasts its state in every round while it is slow",
    section: "recovery",
    seeds: 10,
    file: "gossip/gossip-runner.ts",
    find: "this.#expire(options);",
    replace: "this.#expire(options); if (this.#detector.slowdown > 1) this.#broadcastSelf();",
  },
  {
    name: "reconnects to every member that turns suspect",
    section: "safety",
    seeds: 60,
    file: "gossip/gossip-runner.ts",
    find: '      if (change.status === "failed") ',
    replace: `      if (wasSeen && change.status === "suspect") this.#options.network.drop(change.member);
      if (change.status === "failed") `,
  },
  {
    name: "never slows down",
    section: "safety",
    seeds: 10,
    file: "gossip/slowdown.ts",
    find: "export const maxSlowdown = 8;",
    replace: "export const maxSlowdown = 1;",
  },
  {
    name: "keeps a slowdown forever",
    section: "detection",
    seeds: 10,
    file: "gossip/slowdown.ts",
    find: "return largestSlowdown(this.#findings, nowMs);",
    replace: "return largestSlowdown(this.#findings, 0);",
  },
];
