// The interface through which a feature adds API handlers, prestart hooks and warnings to a node.

import type { ContainerRequest } from "../agent/runtime/index.ts";
import type { Abortable } from "../lib/index.ts";
import type { NodeWarning } from "../model/reasons/schemas.ts";

/**
 * Runs before every start of a container: provides what the container needs and returns the
 * amended request. If it throws, the start fails with that error. `prestart.ts` lists them all.
 */
export type PrestartHook = (
  request: ContainerRequest,
  options: Abortable,
) => Promise<ContainerRequest>;

/** Lists the problems that need an operator right now. */
export type Warnings = () => readonly NodeWarning[];

/** The result of a feature's start function, which may add members for other features to use. */
export type Feature = {
  /** API handlers by route name. The API server checks that every route has one. */
  readonly handlers?: object;
  /** Problems of this node. They are gossiped in its report. */
  readonly warnings?: Warnings;
  /** Problems that only appear in this node's response to `skein status`. */
  readonly statusWarnings?: Warnings;
};

type MergedHandlers<Features> = Features extends readonly [infer First, ...infer Rest]
  ? (First extends { readonly handlers: infer Handlers } ? Handlers : unknown) &
      MergedHandlers<Rest>
  : object;

/** Combines features into one. */
export function combineFeatures<const Features extends readonly Feature[]>(
  features: Features,
): Required<Feature> & { readonly handlers: MergedHandlers<Features> } {
  return {
    handlers: Object.assign({}, ...features.map(({ handlers }) => handlers)),
    warnings: () => features.flatMap((feature) => feature.warnings?.() ?? []),
    statusWarnings: () => features.flatMap((feature) => feature.statusWarnings?.() ?? []),
  };
}
