// Recognizes Ubuntu's Docker snap, whose confinement hides the data directory from the engine.

import { dockerSnapUnit } from "../../lib/io/service-unit.ts";

/** A shell condition. A stopped snap counts too if it would take Docker's socket at the next boot. */
export const dockerSnapTest = `{ systemctl -q is-active ${dockerSnapUnit} || systemctl -q is-enabled ${dockerSnapUnit}; } 2>/dev/null`;

export const dockerSnapProblem = `Docker is installed as a snap, which cannot see Skein's data directory, so replicated volumes and the emptyDir volumes of pods fail.
Replace the snap docker with the package docker.io or docker-ce. Removing the snap removes its containers and volumes, so save what you need first.`;
