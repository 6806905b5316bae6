// The invariants of key rotation, checked against the hosts' disks and not against their reports.

import type { NodeId } from "../../src/lib/index.ts";
import { encodeState } from "../../src/model/state/fsm/snapshot.ts";
import { type ClusterState, emptyClusterState } from "../../src/model/state/index.ts";
import type { StorageContext } from "../storage/context.ts";
import { findSealedTexts, firstRoot, type KeyHost } from "./key-host.ts";

const activeKey = (state: ClusterState) => (state.keyring?.active ?? firstRoot).clusterPublicKey;

export class RotationChecker {
  /** The newest committed state. */
  state = emptyClusterState;
  #sealed: ReturnType<typeof findSealedTexts> = [];
  /** The state in which the last rotation ended. */
  #rotated: ClusterState | undefined;
  readonly #context: StorageContext;
  readonly #hosts: readonly KeyHost[];

  constructor(context: StorageContext, hosts: readonly KeyHost[]) {
    this.#context = context;
    this.#hosts = hosts;
  }

  get members(): readonly KeyHost[] {
    return this.#hosts.filter(({ host }) => this.state.nodes.has(host.id));
  }

  /** No rotation is left, every voter has the active key, and no member has another. */
  isSettled(voters: readonly NodeId[]): boolean {
    const key = activeKey(this.state);
    const isClean = (member: KeyHost) =>
      member.keys.every(({ clusterPublicKey }) => clusterPublicKey === key) &&
      (member.holds(key) || !voters.includes(member.host.id));
    return this.state.keyring?.rotation === undefined && this.members.every(isClean);
  }

  observe(after: ClusterState, voters: readonly NodeId[]): void {
    const before = this.state;
    if (after.index <= before.index) return;
    this.state = after;
    this.#sealed = findSealedTexts(Buffer.from(encodeState(after)).toString("latin1"));
    const hasEnded =
      before.keyring?.rotation !== undefined && after.keyring?.rotation === undefined;
    if (hasEnded || activeKey(before) !== activeKey(after)) this.#checkStep(before, voters);
    if (hasEnded) {
      this.#rotated = after;
      this.#context.count("rotations");
    }
    if (before.keyring?.rotation && after.nodes.size < before.nodes.size)
      this.#context.count("removals during a rotation");
    this.checkDisks();
  }

  checkDisks(): void {
    const { members } = this;
    const isRotating = this.state.keyring?.rotation !== undefined;
    for (const { secret, key } of this.#sealed) {
      if (!isRotating && key !== activeKey(this.state))
        this.#fail(`readable: ${secret} is sealed to the retired ${key}`);
      if (!members.some((member) => member.holds(key)))
        this.#fail(`readable: ${secret} is sealed to ${key}, which no member has`);
    }
    if (this.#rotated === undefined) return;
    const key = activeKey(this.#rotated);
    for (const { host, everHeld } of this.#hosts)
      if (this.#rotated.removedNodes.has(host.id) && everHeld.has(key))
        this.#fail(
          `confidential: the rotation ended with ${key}, which the removed ${host.id} has`,
        );
  }

  /** An activation or a retirement. */
  #checkStep(before: ClusterState, voters: readonly NodeId[]): void {
    const key = activeKey(this.state);
    const holders = this.#hosts.filter((disk) => voters.includes(disk.host.id) && disk.holds(key));
    if (holders.length <= voters.length / 2)
      this.#fail(`durable: only ${holders.length} of the voters ${voters} have ${key}`);
    const { version = 0, rotation } = before.keyring ?? {};
    const nodes = this.members.filter(({ rootsVersion }) => rootsVersion < version);
    const tokens = [...before.tokens.keys()].filter((id) => !this.state.tokens.has(id));
    if (nodes.length > 0) this.#context.count("steps without a node");
    for (const id of [...nodes.map(({ host }) => host.id), ...tokens])
      if (!rotation?.consent.includes(id)) this.#fail(`consent: ${id} is locked out`);
  }

  #fail(text: string): void {
    this.#context.time.reportViolation(text);
  }
}
