import type { NamedService } from "./name-table.ts";

type Member = Pick<NamedService, "key" | "networks" | "allow">;

/** The rule that keeps one service from another. */
export type Barrier = "no_common_network" | "not_allowed";

/** The networks of `to` that `from` is on as well. */
export function commonNetworks(from: Member, to: Member): Member["networks"] {
  return to.networks.filter(({ name }) => from.networks.some((each) => each.name === name));
}

/** Undefined where `from` may call `to`. */
export function barrierBetween(from: Member, to: Member): Barrier | undefined {
  if (commonNetworks(from, to).length === 0) return "no_common_network";
  const isAllowed = to.allow === undefined || from.key === to.key || to.allow.includes(from.key);
  return isAllowed ? undefined : "not_allowed";
}
