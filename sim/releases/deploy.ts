import type { ServiceSpec } from "../../src/model/spec/index.ts";

/** The version of each service. */
export type Side = ReadonlyMap<string, string>;

export type Deploy = {
  readonly specs: readonly ServiceSpec[];
  readonly side: Side;
  /** The number of the namespace's last release, once it was accepted. */
  readonly release: number;
  readonly isRollback?: true;
};
