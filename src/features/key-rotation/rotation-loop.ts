// On the leader, records who holds the cluster key and carries out its rotation.

import {
  type Abortable,
  filterChanges,
  type ReadableCell,
  startController,
} from "../../lib/index.ts";
import type { RotationStep } from "../../model/state/keys/key-commands.ts";
import type { Keyring, TrustRoot } from "../../model/state/keys/keyring.ts";
import type { SealedEntry } from "../../model/state/keys/sealed-state.ts";
import type { NodeContext } from "../../node/context.ts";
import type { RaftStatus } from "../../raft/index.ts";
import { listUnrecordedHolders, planRotation, type RotationAction } from "./plan-rotation.ts";

/** Combines the reports of many nodes into one pass. */
const delayMs = 50;
/** The planner's deadlines and the expiry of tokens trigger no change. */
const pollMs = 1_000;

type Options = Pick<
  NodeContext,
  "self" | "state" | "observations" | "isLeader" | "submit" | "clock" | "logger"
> & {
  readonly status: ReadableCell<RaftStatus>;
  /** Creates a root. Its private keys stay in memory until `save` is called. */
  readonly generate: (generation: number) => Promise<{ readonly root: TrustRoot; save(): void }>;
  /** Returns the data key in base64, sealed to `root`. @throws if this node lacks its cluster key. */
  readonly reseal: (entry: SealedEntry, root: TrustRoot) => string;
};

export function startRotationLoop(options: Options): AsyncDisposable {
  const { state, observations, status, isLeader, submit, clock, logger } = options;
  let seen: { readonly version: number; readonly sinceMs: number } | undefined;

  const readFacts = () => ({
    state: state.get(),
    observations: observations.get(),
    log: status.get(),
    nowMs: clock.now(),
  });
  const isRotating = () => state.get().keyring?.rotation !== undefined;
  const hasWork = () =>
    isLeader.get() && (isRotating() || listUnrecordedHolders(readFacts()).length > 0);

  async function reconcile(pass: Abortable): Promise<void> {
    if (!isLeader.get()) return;
    const nodes = listUnrecordedHolders(readFacts());
    if (nodes.length > 0) await submit({ kind: "record_key_holders", nodes }, pass);
    const { keyring } = state.get();
    if (keyring?.rotation === undefined) return;
    controller.wakeAfter(pollMs);
    if (seen?.version !== keyring.version)
      seen = { version: keyring.version, sinceMs: clock.monotonic() };
    const unchangedForMs = clock.monotonic() - seen.sinceMs;
    const action = planRotation({ ...readFacts(), unchangedForMs }, keyring);
    if (action !== undefined) await act(options, action, keyring, pass);
  }

  const controller = startController({
    watch: [filterChanges([state, observations, status, isLeader], hasWork)],
    reconcile,
    delayMs,
    retryMaxMs: 5_000,
    failureMessage: "cannot update the cluster's keyring; will retry",
    clock,
    logger,
  });
  return controller;
}

async function act(
  options: Options,
  action: RotationAction,
  keyring: Keyring,
  pass: Abortable,
): Promise<void> {
  const { self, state } = options;
  const basedOn = keyring.version;
  if (action.kind === "reseal") {
    const keys = action.keys.map((entry) => ({
      ...entry,
      resealed: options.reseal(entry, keyring.active),
    }));
    await commit(options, { kind: "reseal", basedOn, keys }, pass);
  } else if (action.kind === "generate") {
    const { root, save } = await options.generate(keyring.lastGeneration + 1);
    await commit(options, { kind: "add", basedOn, root, holder: self }, pass);
    // Two leaders may propose the same generation, so only the committed key may reach a disk.
    // If a crash loses it here, the next leader replaces it.
    if (state.get().keyring?.next?.clusterPublicKey === root.clusterPublicKey) save();
  } else await commit(options, { kind: action.kind, basedOn }, pass);
}

async function commit(
  { submit, logger }: Options,
  step: RotationStep,
  pass: Abortable,
): Promise<void> {
  const outcome = await submit({ kind: "rotate_key", step }, pass);
  if (outcome.kind === "rejected") throw new Error(outcome.message);
  logger.info({ step: step.kind }, "key rotation advanced");
}
