// What one area of API objects contributes to the `objects` simulation.

import { assert, type Random, randomBelow } from "../../src/lib/index.ts";
import type { CommandOf } from "../../src/model/state/apply-result.ts";
import type { AppliedEntry } from "../../src/model/state/fsm/cluster-store.ts";
import type { ClusterState, Command, Observations } from "../../src/model/state/index.ts";
import { findObject } from "../../src/model/state/objects/stored-object.ts";
import type { SimCluster } from "./cluster.ts";
import { namespace } from "./services.ts";

/** What a user sees through one node, which may be behind. */
export type UserView = {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly random: Random;
  readonly nowMs: number;
};

/** Each check yields the violations that it finds. */
export type ObjectArea = {
  /** One user action. Its commands are sent at once, each through a random node. */
  draw(view: UserView): readonly Command[];
  /** Commands after the faults, which remove what would keep the cluster from converging. */
  repair?(view: UserView): readonly Command[];
  /** Runs once for each accepted log entry. */
  checkEntry?(entry: AppliedEntry): Iterable<string>;
  /** Runs four times a second. */
  checkAlways?(cluster: SimCluster): Iterable<string>;
  /** Must find nothing at some time after the repair. */
  checkConverged?(cluster: SimCluster): Iterable<string>;
};

export function pick<const Items extends readonly unknown[]>(
  { random }: UserView,
  items: Items,
): Items[number] {
  assert(items.length > 0, "there is a choice");
  return items[randomBelow(random, items.length)];
}

type Name = { readonly kind: string; readonly name: string; readonly namespace?: string };

/** Creates or replaces an object. A spec gets it as its owner. */
export function putObject(
  { state, random, nowMs }: UserView,
  named: Name,
  { spec, record }: Pick<CommandOf<"put_object">, "spec" | "record">,
): CommandOf<"put_object"> {
  const name = { namespace, ...named };
  const { uid = `uid-${randomBelow(random, 2 ** 30)}`, version = 0 } =
    findObject(state, name) ?? {};
  return {
    kind: "put_object",
    object: { ...name, uid, generation: 1, labels: {}, owners: [], hasFinalizers: false, body: "" },
    ...(record && { record }),
    ...(spec && { spec: { ...spec, owner: { kind: name.kind, name: name.name, uid } } }),
    basedOn: version,
    nowMs,
  };
}

export function deleteObject({ state, nowMs }: UserView, named: Name): Command {
  const object = { namespace, ...named };
  const basedOn = findObject(state, object)?.version ?? 0;
  const inForeground = state.index % 2 === 0 && { tombstone: "" };
  return { kind: "delete_object", object, basedOn, nowMs, ...inForeground };
}
