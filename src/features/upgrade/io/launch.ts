import { existsSync } from "node:fs";
import { assert, type Clock, messageOf } from "../../../lib/index.ts";
import { UpgradeError } from "../index.ts";
import { programIn } from "./package.ts";
import { markOf, pidOf } from "./process-mark.ts";
import { tryDaemon, type Verdict } from "./trial.ts";
import type { State, Versions } from "./versions.ts";

type Launch = {
  readonly args: readonly string[];
  readonly clock: Clock;
  readonly note: (text: string) => void;
};

/**
 * Runs a pending upgrade verification, and returns the root of the version to run, or undefined if
 * the daemon was asked to stop meanwhile. Only a successful verification changes the selection, so
 * any failure leaves the previous version in place.
 */
export async function chooseVersion(
  versions: Versions,
  launch: Launch,
): Promise<string | undefined> {
  let state = versions.read();
  const { trial, current } = state;
  if (trial !== undefined) {
    const verdict = await verdictOn({ ...state, trial }, versions, launch);
    const next = concluded({ ...state, trial }, verdict);
    if (next.failure !== undefined)
      launch.note(
        `${trial.of.name} failed verification, reverting to ${current.name}: ${next.failure}`,
      );
    try {
      versions.write(next);
      state = next;
    } catch (error) {
      launch.note(`staying with ${current.name}: ${messageOf(error)}`);
    }
    if (verdict.kind === "stopped") return undefined;
  }
  const root = versions.rootOf(state.current);
  if (existsSync(programIn(root))) return root;
  throw new UpgradeError(
    "invalid",
    `The upgraded version in ${root} is missing. Remove ${versions.directory} to run the installed version.`,
  );
}

type OnTrial = State & { readonly trial: NonNullable<State["trial"]> };

async function verdictOn(
  state: OnTrial,
  versions: Versions,
  { args, clock, note }: Launch,
): Promise<Verdict> {
  const { trial, current } = state;
  if (trial.watcher !== undefined) {
    const [watcher, leftOver] = [pidOf(trial.watcher), pidOf(trial.daemon)];
    if (watcher !== undefined && watcher !== process.pid) {
      throw new UpgradeError(
        "conflict",
        `Another daemon (process ${watcher}) is verifying ${trial.of.name} with this data directory.`,
      );
    }
    if (leftOver !== undefined) process.kill(leftOver, "SIGKILL");
    return { kind: "unwell", reason: "the host or its daemon went down during verification" };
  }
  try {
    const root = versions.rootOf(trial.of);
    // A version that predates verification is accepted, since it has run here before.
    if (trial.of.isMute) return { kind: "well", rulesInForce: 0 };
    const begun = { ...trial, watcher: markOf(process.pid) };
    versions.write({ ...state, trial: begun });
    note(`verifying ${trial.of.name}`);
    return await tryDaemon({
      program: programIn(root),
      args,
      terms: { watchMs: trial.watchMs, rules: current.rules },
      clock,
      onSpawned: (pid) => versions.write({ ...state, trial: { ...begun, daemon: markOf(pid) } }),
    });
  } catch (error) {
    return { kind: "unwell", reason: messageOf(error) };
  }
}

function concluded({ trial, ...state }: OnTrial, verdict: Verdict): State {
  if (verdict.kind === "stopped")
    return { ...state, failure: "the daemon was stopped during verification" };
  if (verdict.kind === "unwell") return { ...state, failure: verdict.reason };
  if (trial.round === undefined) return { ...state, current: trial.of, previous: undefined };
  // A package that declares no cluster version supports at least the one that it has run with.
  const rules = Math.max(state.current.rules, verdict.rulesInForce);
  return { ...state, current: trial.of, previous: { ...state.current, rules }, round: trial.round };
}

/** Replaces this process with `program`, so that systemd or the shell sees no exit. */
export function become(program: string, args: readonly string[]): never {
  assert(process.execve !== undefined, "this Node.js version has process.execve");
  return process.execve(program, [program, ...args], process.env);
}
