// Plans a rolling upgrade or rollback of Skein: which nodes change version, and in what order.

import type { UpgradeStatus, Version } from "../../api/contract/cluster/upgrade.ts";
import { refuseOlderRules } from "./rules.ts";

/** `status` is undefined for a daemon that predates `skein upgrade`, until its shim is running. */
export type Machine = { readonly name: string; readonly standing: UpgradeStatus | undefined };
export type Move<M> = { readonly machine: M; readonly to: Version };

/** In upgrade order: the least critical role first. */
const roles = ["follower", "learner", "voter", "leader"] as const;

type Member = {
  readonly name: string;
  readonly status: string;
  readonly role: (typeof roles)[number];
  readonly isSelf: boolean;
};

/** A resumed upgrade keeps its round number, so that it is rolled back as a whole. */
export function planUpgrade<M extends Machine>(
  machines: readonly M[],
  to: Version,
): { readonly moves: readonly Move<M>[]; readonly round: number } {
  for (const { standing } of machines) refuseOlderRules(to, standing?.rulesInForce);
  const isDone = ({ standing }: M) => standing?.current.name === to.name;
  const isResumed = planOfLastRound(machines).some(({ machine }) => isDone(machine));
  return {
    moves: machines.filter((machine) => !isDone(machine)).map((machine) => ({ machine, to })),
    round: lastRound(machines) + (isResumed ? 0 : 1),
  };
}

/** Compares version names. A prerelease is older than its release; build metadata is ignored. */
export function isOlderRelease(name: string, other: string): boolean {
  const parse = (text: string) => text.replace(/\+.*/, "").split(/-(.*)/);
  const compare = (a = "", b = "") => a.localeCompare(b, "en", { numeric: true });
  const [release, prerelease] = parse(name);
  const [otherRelease, otherPrerelease] = parse(other);
  if (release !== otherRelease) return compare(release, otherRelease) < 0;
  if (prerelease === undefined) return false;
  return otherPrerelease === undefined || compare(prerelease, otherPrerelease) < 0;
}

/** Reverts the last round. Nodes that it did not reach are left unchanged. */
export function planRollback<M extends Machine>(machines: readonly M[]): readonly Move<M>[] {
  const moves = planOfLastRound(machines);
  const inForce = Math.max(...machines.map(({ standing }) => standing?.rulesInForce ?? 0));
  for (const { to } of moves) refuseOlderRules(to, inForce);
  return moves;
}

/** Returns the nodes that keep the reverted release, because it is their installed package. */
export function leftBehind<M extends Machine>(
  machines: readonly M[],
  moves: readonly Move<M>[],
): readonly M[] {
  const releaseOf = ({ standing }: M) => standing?.current.name.split("+")[0];
  return machines.filter(
    (each) =>
      each.standing?.current.isInstalled === true &&
      moves.some(({ machine }) => releaseOf(machine) === releaseOf(each)) &&
      !moves.some(({ machine, to }) => machine === each || to.name === each.standing?.current.name),
  );
}

function planOfLastRound<M extends Machine>(machines: readonly M[]): readonly Move<M>[] {
  const last = lastRound(machines);
  return machines.flatMap((machine) => {
    const { round, previous } = machine.standing ?? {};
    return round === last && previous !== undefined ? { machine, to: previous } : [];
  });
}

function lastRound(machines: readonly Machine[]): number {
  return Math.max(0, ...machines.map(({ standing }) => standing?.round ?? 0));
}

/** Sorts by role, leader last. Within a role, the node that the CLI is connected to goes last. */
export function inTurn<M extends Machine>(
  moves: readonly Move<M>[],
  members: readonly Member[],
): Move<M>[] {
  const ranks = new Map(
    members.map(({ name, role, isSelf }) => [name, 2 * roles.indexOf(role) + Number(isSelf)]),
  );
  const rankOf = ({ machine }: Move<M>) => ranks.get(machine.name) ?? 0;
  return moves.toSorted((a, b) => rankOf(a) - rankOf(b));
}

/** Returns why no daemon may be stopped now, or undefined if the cluster is healthy. */
export function whyUnwell(members: readonly Member[]): string | undefined {
  const absent = members.filter(({ status }) => status !== "ready");
  if (absent.length > 0)
    return absent.map(({ name, status }) => `${name} is not ready (${status})`).join(", ");
  return members.some(({ role }) => role === "leader") ? undefined : "there is no leader";
}
