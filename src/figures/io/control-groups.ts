import { readFileSync } from "node:fs";
import { type ControlGroup, controlGroupOf } from "../control-group.ts";

/** That of a container of this machine. */
export function findControlGroup(container: {
  readonly id: string;
  readonly pid: number;
}): ControlGroup | undefined {
  return controlGroupOf(container, read);
}

/** The kernel answers from memory, in less time than it takes to hand the question to a thread. */
function read(path: string): string | undefined {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return undefined; // The group goes with its container.
  }
}
