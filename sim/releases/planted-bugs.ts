// Deliberate bugs that the release simulation must detect.

import type { PlantedStorageBug } from "../storage/planted-bugs.ts";

export const plantedReleaseBugs: readonly PlantedStorageBug[] = [];
