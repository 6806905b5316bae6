import type { TaskId } from "../../lib/index.ts";
import type { NameTable } from "./name-table.ts";
import { barrierBetween } from "./reach.ts";

/** Decides how to isolate containers with unknown addresses while the given tasks are starting. */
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
