// Candidates that take, renew and delete Leases, from what a possibly outdated node shows them.

import { isRenewal } from "../../src/model/state/fsm/renewals.ts";
import type { Command } from "../../src/model/state/index.ts";
import { findObject } from "../../src/model/state/objects/stored-object.ts";
import { deleteObject, type ObjectArea, pick, putObject, type UserView } from "./object-area.ts";
import { namespace } from "./services.ts";

const lease = { kind: "Lease", namespace, name: "leader" };
const candidates = ["a", "b", "c"];

/** The body is the holder. */
function claim(view: UserView, candidate: string): Command {
  const command = putObject(view, lease, {});
  const isHolder = findObject(view.state, lease)?.body === candidate;
  return {
    ...command,
    object: { ...command.object, body: candidate },
    ...(isHolder && { isRenewal: true }),
  };
}

export const leaseArea: ObjectArea = {
  draw(view) {
    const action = pick(view, ["renew", "renew", "race", "race", "delete"]);
    const holder = findObject(view.state, lease)?.body;
    if (holder === undefined || action === "race")
      return candidates.map((candidate) => claim(view, candidate));
    return [action === "renew" ? claim(view, holder) : deleteObject(view, lease)];
  },

  *checkEntry(entry) {
    const { before, after, command } = entry;
    if (command.kind !== "put_object" || command.object.kind !== lease.kind) return;
    const previous = findObject(before, lease);
    if (command.basedOn !== (previous?.version ?? 0))
      yield `${command.object.body} overwrote a version of the Lease that it had not read`;
    if (!command.isRenewal) return;
    if (findObject(after, lease)?.body !== previous?.body)
      yield "a renewal changed the Lease's holder";
    if (!isRenewal(entry)) yield "a renewal changed more than its Lease";
  },
};
