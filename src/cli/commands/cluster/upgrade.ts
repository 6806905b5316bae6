// Implements `skein upgrade`: a rolling upgrade or rollback of Skein itself, one node at a time.

import { describeCluster } from "../../../api/client/right-cluster.ts";
import { upgradeStartTimeoutMs, watchMaxMs } from "../../../api/contract/cluster/upgrade.ts";
import type { NodeView } from "../../../api/contract/index.ts";
import {
  inTurn,
  isOlderRelease,
  leftBehind,
  type Move,
  planRollback,
  planUpgrade,
} from "../../../features/upgrade/index.ts";
import { CodedError, codeOf, counted, messageOf } from "../../../lib/index.ts";
import { table } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import { type Session, show } from "../../session/session.ts";
import { type Claim, claim, type Reached, reach } from "../../upgrade/fleet.ts";
import { followWithCommand } from "../../upgrade/own-command.ts";
import { loadPackage, type Package } from "../../upgrade/packages.ts";
import { afterTrial, takeTurn, whenWell } from "../../upgrade/turns.ts";

/** Long enough for an election, as after an interrupted upgrade restarted the leader. */
const firstPatienceMs = 8_000;

type Options = YesFlag & {
  readonly rollback?: boolean;
  readonly dryRun?: boolean;
  readonly watch: string;
  readonly nodePackage?: readonly string[];
  readonly ssh?: boolean;
  readonly rsh?: string;
};

/** A plan without `round` is a rollback. */
type Plan = { readonly moves: readonly Move<Reached>[]; readonly round?: number };

/** `skein upgrade PACKAGE`, `skein upgrade --rollback` */
export async function upgrade(
  session: Session,
  source: string | undefined,
  options: Options,
): Promise<void> {
  const { dryRun = false, rollback = false, rsh = options.ssh ? "ssh" : undefined } = options;
  if ((source === undefined) !== rollback)
    throw new CliError("usage", "Name either a package or --rollback.");
  const watchMs = parseDurationFlag("--watch", options.watch);
  if (watchMs > watchMaxMs)
    throw new CliError("usage", `--watch ${options.watch} is more than 1h.`);
  const given =
    source === undefined
      ? undefined
      : await loadPackage(session, source, options.nodePackage ?? []);
  const cluster = describeCluster(await session.client.call("status", { signal: session.signal }));
  const nodes = await whenWell(session, firstPatienceMs);
  // Without a tarball this changes nothing. Planning an upgrade needs no remote shell.
  const seen = await reach(session, nodes, {
    rsh: dryRun || rollback ? rsh : undefined,
    tarball: undefined,
  });
  if (rsh === undefined && (!rollback || !seen.some(answers))) refuseOlder(seen, nodes);
  const planFor = (machines: readonly Reached[]): Plan =>
    given ? planUpgrade(machines, given.version) : { moves: planRollback(machines) };
  let plan = planFor(seen);
  let machines = seen;
  session.note(`In ${cluster}:\n`);
  if (given) {
    warnOfRules(session, plan.moves);
    warnOfDowngrades(session, rowsOf(plan, nodes));
  }

  if (!dryRun) {
    if (plan.moves.length > 0 || seen.some(({ standing }) => standing?.onTrial))
      await confirm(session, {
        yes: options.yes,
        would: tableOf(rowsOf(plan, nodes)),
        question: "Continue?",
      });
    const found =
      given && !seen.every(answers)
        ? await reach(session, nodes, { rsh, tarball: given.piece })
        : seen;
    const first = found.find(answers);
    await using held = first && (await claim(session, first));
    machines = await atRest(session, found);
    plan = planFor(machines);
    if (held !== undefined) {
      await carryOut(session, { ...plan, given, held, watchMs });
      await followWithCommand(session, given).catch((error: unknown) =>
        session.note(`warning: the local CLI was not upgraded: ${messageOf(error)}\n`),
      );
    }
  }
  const rows = rowsOf(plan, nodes);
  show(session, { isDryRun: dryRun, machines: rows }, () => {
    if (dryRun && rows.length > 0) return tableOf(rows);
    if (given) return `all nodes run ${given.version.name}\n`;
    return rows.length === 0
      ? "no upgrade to roll back\n"
      : `rolled back ${counted(rows.length, "node")}\n`;
  });
  if (rollback) tellLeftBehind(leftBehind(machines, plan.moves));
}

function answers({ standing }: Reached): boolean {
  return standing !== undefined;
}

function rowsOf({ moves }: Plan, nodes: readonly NodeView[]) {
  return inTurn(moves, nodes).map(({ machine: { name, via, standing }, to }) => {
    const from = standing?.current.name ?? nodes.find((node) => node.name === name)?.version ?? "";
    return { name, from, to: to.name, via };
  });
}

function tableOf(rows: ReturnType<typeof rowsOf>): string {
  return table(["NAME", "FROM", "TO", "VIA"], rows.map(Object.values));
}

function tellLeftBehind(machines: readonly Reached[]): void {
  if (machines.length === 0) return;
  const list = machines.map(({ name, standing }) => `${name} (${standing?.current.name})`);
  throw new CliError(
    "failed",
    `Cannot roll back ${list.join(", ")}: that version was installed directly, not by the upgrade. Upgrade to the former package, or install it there.`,
  );
}

function refuseOlder(machines: readonly Reached[], nodes: readonly NodeView[]): void {
  const names = machines.filter(({ via }) => via === "ssh").map(({ name }) => name);
  if (names.length === 0) return;
  const asked = nodes.find(({ name, isSelf }) => isSelf && names.includes(name));
  const why = asked ? `the connected daemon, on ${asked.name}, is` : "the daemon there is";
  throw new CliError(
    "conflict",
    `Cannot send the package to ${names.join(", ")}: ${why} older than this CLI. Add --ssh to use a remote shell, or --rsh 'ssh -l root' to set its command. Nothing was changed.`,
  );
}

function warnOfDowngrades({ note }: Session, rows: ReturnType<typeof rowsOf>): void {
  for (const { name, from, to } of rows)
    if (isOlderRelease(to, from)) note(`warning: this downgrades ${name} from ${from} to ${to}\n`);
}

function warnOfRules(session: Session, moves: Plan["moves"]): void {
  const mayRaise = moves.some(
    ({ machine: { standing }, to }) =>
      (standing?.rulesInForce ?? standing?.current.rules ?? 0) < to.rules,
  );
  if (mayRaise)
    session.note(
      "warning: this upgrade may raise the cluster version; if so, it cannot be rolled back after the last node\n",
    );
}

/**
 * Refreshes each node's status under the upgrade lock, after any earlier verification has ended.
 */
async function atRest(session: Session, machines: readonly Reached[]): Promise<readonly Reached[]> {
  const rested: Reached[] = [];
  for (const machine of machines) {
    const { onTrial } = machine.standing ?? {};
    if (onTrial !== undefined) session.note(`${machine.name}: still verifying ${onTrial.name}\n`);
    const standing =
      machine.standing && (await afterTrial(session, machine, onTrial?.watchMs ?? 0));
    if (onTrial !== undefined) session.note(`${machine.name}: runs ${standing?.current.name}\n`);
    rested.push({ ...machine, standing });
  }
  return rested;
}

async function carryOut(
  session: Session,
  {
    moves,
    round,
    given,
    held,
    watchMs,
  }: Plan & { readonly given: Package | undefined; readonly held: Claim; readonly watchMs: number },
): Promise<void> {
  let left = moves;
  try {
    if (given) for (const { machine } of moves) await bring(session, machine, given);
    for (;;) {
      // Reorder each time, because the leader may have changed.
      const [move, ...rest] = inTurn(left, await whenWell(session, upgradeStartTimeoutMs));
      if (move === undefined) return;
      await held.renew();
      const { name } = move.to;
      session.note(
        `${move.machine.name}: verifying ${name} (${moves.length - rest.length} of ${moves.length})\n`,
      );
      await takeTurn(
        session,
        move,
        round === undefined ? { kind: "back", watchMs } : { kind: "switch", name, round, watchMs },
      );
      session.note(`${move.machine.name}: runs ${name}\n`);
      left = rest;
    }
  } catch (cause) {
    throw stopped(session, cause, {
      done: moves.length - left.length,
      all: moves.length,
      mayGoBack: given !== undefined,
    });
  }
}

async function bring(
  session: Session,
  { name, standing, ask }: Reached,
  given: Package,
): Promise<void> {
  for (let now = standing; now?.staged.includes(given.version.name) === false; ) {
    const { parcel, pieces } = await given.shipmentFor(now);
    // A node may respond before staging is done; the request is then repeated.
    if (now === standing) {
      session.note(`${name}: unpacking ${parcel.name}${parcel.node ? " and its Node" : ""}\n`);
    }
    now = await ask({ kind: "stage", parcel }, { signal: session.signal, pieces });
  }
}

function stopped(
  { signal }: Session,
  cause: unknown,
  {
    done,
    all,
    mayGoBack,
  }: { readonly done: number; readonly all: number; readonly mayGoBack: boolean },
): Error {
  const why = signal.aborted
    ? "Interrupted. A node that is verifying a version finishes on its own."
    : messageOf(cause);
  const back = mayGoBack && done > 0 ? " To roll back: skein upgrade --rollback" : "";
  const next = signal.aborted ? "The same command" : "Once that is fixed, the command";
  const where = `Stopped with ${done} of ${counted(all, "node")} changed. ${next} resumes from here.${back}`;
  return new CodedError(
    signal.aborted ? "interrupted" : (codeOf(cause) ?? "failed"),
    `${why}\n${where}`,
    { cause },
  );
}
