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
 * Holds the trial that is due, if one is, and resolves with the root of the version that is to run;
 * undefined when the daemon was told to stop meanwhile. Only a trial that ends well changes the
 * choice, so that whatever else happens leaves the version that ran before.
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
      launch.note(`${trial.of.name} is given up for ${current.name}: ${next.failure}`);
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
    `${root}, to which this machine was upgraded, is gone. Remove ${versions.directory} to run the installed version.`,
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
        `Another daemon (process ${watcher}) is trying ${trial.of.name} with this data directory.`,
      );
    }
    if (leftOver !== undefined) process.kill(leftOver, "SIGKILL");
    return { kind: "unwell", reason: "the machine or its daemon went down during the trial" };
  }
  try {
    const root = versions.rootOf(trial.of);
    // It has run here before.
    if (trial.of.isMute) return { kind: "well", rulesInForce: 0 };
    const begun = { ...trial, watcher: markOf(process.pid) };
    versions.write({ ...state, trial: begun });
    note(`trying ${trial.of.name}`);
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
    return { ...state, failure: "the daemon was stopped during the trial" };
  if (verdict.kind === "unwell") return { ...state, failure: verdict.reason };
  if (trial.round === undefined) return { ...state, current: trial.of, previous: undefined };
  // A package that does not state its rules knows at least those by which it has run.
  const rules = Math.max(state.current.rules, verdict.rulesInForce);
  return { ...state, current: trial.of, previous: { ...state.current, rules }, round: trial.round };
}

/** This process becomes that program: who has started it, systemd or a shell, sees no end. */
export function become(program: string, args: readonly string[]): never {
  assert(process.execve !== undefined, "this Node can replace its process");
  return process.execve(program, [program, ...args], process.env);
}
