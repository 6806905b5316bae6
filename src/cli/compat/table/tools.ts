import type { Tool } from "../../hints/habit.ts";
import { compose } from "./compose.ts";
import { docker } from "./docker.ts";
import { kubectl } from "./kubectl.ts";
import { nomad } from "./nomad.ts";
import { swarm } from "./swarm.ts";

/** Where rows of two tools fit equally well, that of the earlier counts. */
export const tools: readonly Tool[] = [compose, docker, swarm, kubectl, nomad];
