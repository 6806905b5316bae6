// The interface through which a feature adds API handlers, prestart hooks and warnings to a node.

import type { ContainerRequest } from "../agent/runtime/index.ts";
import type { Abortable } from "../lib/index.ts";
import type { NodeWarning } from "../model/reasons/schemas.ts";

/**
 * Runs before every start of a container: provides what the container needs and returns the
 * amended request. If it throws, the start fails with that error.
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
  readonly prestart?: PrestartHook;
  /** Runs in place of `prestart` for a pod's sandbox container. */
  readonly sandboxPrestart?: PrestartHook;
  /** Problems of this node. They are gossiped in its report. */
  readonly warnings?: Warnings;
  /** Problems that only appear in this node's response to `skein status`. */
  readonly statusWarnings?: Warnings;
};

type MergedHandlers<Features> = Features extends readonly [infer First, ...infer Rest]
  ? (First extends { readonly handlers: infer Handlers } ? Handlers : unknown) &
      MergedHandlers<Rest>
  : object;

/** Combines features into one. Prestart hooks run in order, each on the result of the one before. */
export function combineFeatures<const Features extends readonly Feature[]>(
  features: Features,
): Required<Feature> & { readonly handlers: MergedHandlers<Features> } {
  const chain =
    (kind: "prestart" | "sandboxPrestart"): PrestartHook =>
    async (planned, options) => {
      let request = planned;
      for (const feature of features)
        request = (await feature[kind]?.(request, options)) ?? request;
      return request;
    };
  return {
    handlers: Object.assign({}, ...features.map(({ handlers }) => handlers)),
    prestart: chain("prestart"),
    sandboxPrestart: chain("sandboxPrestart"),
    warnings: () => features.flatMap((feature) => feature.warnings?.() ?? []),
    statusWarnings: () => features.flatMap((feature) => feature.statusWarnings?.() ?? []),
  };
}
