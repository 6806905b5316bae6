import type { AliasTable } from "../../hints/alias.ts";
import { compose } from "./compose.ts";
import { docker } from "./docker.ts";
import { kubectl } from "./kubectl.ts";
import { nomad } from "./nomad.ts";
import { swarm } from "./swarm.ts";

/** The alias tables of all tools. If two aliases match equally well, the earlier tool wins. */
export const aliasTables: readonly AliasTable[] = [compose, docker, swarm, kubectl, nomad];
