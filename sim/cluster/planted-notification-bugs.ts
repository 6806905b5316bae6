import type { PlantedClusterBug } from "./planted-bugs.ts";

export const plantedNotificationBugs: readonly PlantedClusterBug[] = [
  {
    name: "lets every survivor report a lost quorum",
    section: "quorum",
    seeds: 8,
    file: "features/notifications/quorum-loop.ts",
    find: ".find(isAlive) === self",
    replace: ".includes(self)",
  },
  {
    name: "sends only the end of an alert that a receiver has missed",
    section: "outbox",
    seeds: 4,
    file: "features/notifications/outbox.ts",
    find: "{ ...entry, endedMs:",
    replace: "{ ...entry, isSent: true, endedMs:",
  },
];
