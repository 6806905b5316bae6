// Upgrade verification: the old version runs the new daemon as a child and monitors its health.

import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  maxVerificationMs,
  type UpgradeVerification,
  upgradeStartTimeoutMs,
  type VerificationMessage,
  type VerificationOptions,
  verificationMessageSchema,
  verificationOptionsSchema,
} from "../../../api/contract/cluster/upgrade.ts";
import { type Clock, messageOf } from "../../../lib/index.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { lastWords } from "./last-words.ts";

/**
 * Carries the verification settings between any two versions. An incompatible change needs a new
 * name.
 */
const variable = "SKEIN_TRIAL_1";
const stopTimeoutMs = 6_000;
const lastWordsMs = 500;
const pulseMs = 1_000;
/** Even with the stop and the next start, this stays well within the leader's grace period. */
const silenceMs = 20_000;
export type Verdict =
  | Exclude<VerificationMessage, { kind: "started" | "alive" }>
  | { readonly kind: "stopped" };

/** Runs a daemon as a child until it passes or fails. The child has exited when this resolves. */
export async function tryDaemon(options: {
  readonly program: string;
  readonly args: readonly string[];
  readonly terms: VerificationOptions;
  readonly clock: Clock;
  readonly onSpawned: (pid: number | undefined) => void;
}): Promise<Verdict> {
  const { program, args, terms, clock } = options;
  using undo = new DisposableStack();
  const { signal } = undo.adopt(new AbortController(), (over) => over.abort());
  // Detached, or it would get a terminal's Ctrl-C twice.
  const child = spawn(program, args, {
    detached: true,
    stdio: ["ignore", "inherit", "pipe", "ipc"],
    env: { ...process.env, [variable]: JSON.stringify(terms) },
  });
  undo.defer(() => void child.kill("SIGKILL"));
  const { promise, resolve } = Promise.withResolvers<Verdict>();
  const fail = (reason: string) => resolve({ kind: "unwell", reason });
  const after = (ms: number, act: () => void) =>
    clock.sleep(ms, { signal }).then(act, () => undefined);

  let said = "";
  child.stderr?.on("data", (chunk: Buffer) => {
    process.stderr.write(chunk);
    said = `${said}${chunk}`.slice(-16_384);
  });
  const closed = once(child, "close").catch(() => undefined);
  const ended = once(child, "exit").then(
    async ([status, by]) => {
      // One of its own children may keep the pipe open.
      await Promise.race([closed, after(lastWordsMs, () => undefined)]);
      fail(`it exited with ${by ?? `status ${status}`}${lastWords(said)}`);
    },
    (error: unknown) => fail(messageOf(error)),
  );
  let hasStarted = false;
  let pulses = 0;
  const hearPulse = () => {
    pulses += 1;
    const last = pulses;
    void after(silenceMs, () => hasStarted && pulses === last && fail("it stopped responding"));
  };
  child.on("message", (message) => {
    const word = verificationMessageSchema.safeParse(message).data;
    if (word?.kind === "started") hasStarted = true;
    else if (word?.kind === "alive") hearPulse();
    else if (word !== undefined) resolve(word);
  });
  void after(
    upgradeStartTimeoutMs,
    () =>
      hasStarted ||
      fail(`it did not rejoin the cluster within ${formatSeconds(upgradeStartTimeoutMs)}`),
  );
  void after(maxVerificationMs(terms.watchMs), () => fail("it stopped responding"));

  let stoppedBy: NodeJS.Signals | undefined;
  for (const name of ["SIGTERM", "SIGINT", "SIGHUP", "SIGUSR2"] as const) {
    // Signals have the same effect as on a daemon.
    const hear = () => {
      if (name === "SIGUSR2" || (name === "SIGHUP" && process.stdin.isTTY !== true)) return;
      stoppedBy = name;
      resolve({ kind: "stopped" });
    };
    process.on(name, hear);
    undo.defer(() => void process.off(name, hear));
  }
  options.onSpawned(child.pid);

  const verdict = await promise;
  child.kill(stoppedBy === "SIGINT" ? "SIGINT" : "SIGTERM");
  void after(stopTimeoutMs, () => child.kill("SIGKILL"));
  await ended;
  return stoppedBy === undefined ? verdict : { kind: "stopped" };
}

/** Returns the child's side of a verification, or undefined if there is none. Call it only once. */
export function ownTrial(): UpgradeVerification | undefined {
  const terms = process.env[variable];
  if (terms === undefined) return undefined;
  delete process.env[variable];
  // Killing the parent is meant to kill the daemon.
  process.once("disconnect", () => process.exit(1));
  process.channel?.unref();
  const say = (word: VerificationMessage) => void process.send?.(word);
  setInterval(() => say({ kind: "alive" }), pulseMs).unref();
  return { ...verificationOptionsSchema.parse(JSON.parse(terms)), report: say };
}
