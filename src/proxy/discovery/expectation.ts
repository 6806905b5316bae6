import type { TaskId } from "../../lib/index.ts";
import type { NameTable } from "./name-table.ts";
import { barrierBetween } from "./reach.ts";

/** How containers that are not known have to be treated while these tasks start one. */
export function expectationOf(
  { services, self }: NameTable,
  starting: ReadonlySet<TaskId>,
): NameTable["expects"] {
  const coming = services.filter(({ tasks }) => tasks.some(({ id }) => starting.has(id)));
  if (coming.some(({ isInternal }) => isInternal)) return "internal";
  const here = services.filter(({ tasks }) => tasks.some(({ nodeId }) => nodeId === self));
  const isApart = coming.some((one) =>
    here.some((other) => barrierBetween(one, other) ?? barrierBetween(other, one)),
  );
  return isApart ? "apart" : undefined;
}
