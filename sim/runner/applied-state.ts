// The state machine of the runner simulation, with snapshots that expose mixed-up chunks.

import { maxKeys, RegisterStateMachine } from "../raft/register-state-machine.ts";

const fillBytes = 8;
const headBytes = 2 * fillBytes;
/** Length of a proposal id in the snapshot's deduplication table. */
const idBytes = 7;
const tableHeadBytes = 5 + 1 + 3 + 3;

/** Returns the id of the proposal that writes a value. Values are unique. */
export function toProposalId(value: number): string {
  return `w${String(value).padStart(idBytes - 1, "0")}`;
}

export function decodeValue(command: Uint8Array): number {
  return Buffer.from(command).readUInt32LE(1);
}

/**
 * A node's registers, write count and history digest. All snapshots of a run have the same size, so
 * that the code under test cannot tell them apart by it, and their bytes differ throughout.
 */
export class AppliedState {
  readonly #registers = new RegisterStateMachine();
  readonly #snapshotBytes: number;
  /** Number of writes applied. */
  count = 0;
  /** Index of the last write or of the restored snapshot. */
  index = 0;
  #tableBytes = 0;

  constructor(snapshotBytes: number) {
    this.#snapshotBytes = snapshotBytes;
  }

  get digest(): number {
    return this.#registers.digest;
  }

  valueOf(key: number): number {
    return this.#registers.valueOf(key);
  }

  write(index: number, command: Uint8Array): void {
    this.#registers.write(command);
    // The state machine receives no term, so the index stands in for it.
    const entry = { kind: "normal", index, term: index, data: command } as const;
    this.#registers.updateDigest(entry, { hasEffect: true });
    this.count += 1;
    this.index = index;
    this.#tableBytes += 1 + idBytes + msgpackIntSize(index);
  }

  encode(): Uint8Array {
    const end = this.#registers.encode();
    const fill = this.#snapshotBytes - this.#tableBytes - tableHeadBytes - headBytes;
    const size = headBytes + Math.max(0, fill) + end.byteLength;
    const state = Buffer.alloc(size);
    state.writeUInt32LE(this.count, 0);
    state.writeUInt32LE(this.#tableBytes, 4);
    state.fill(createFill(this.digest), headBytes, size - end.byteLength);
    // Stored last, so that a mix of two snapshots has a header and registers that do not match.
    state.set(end, size - end.byteLength);
    return new Uint8Array(state.buffer, state.byteOffset, size);
  }

  /** @throws if the bytes are not an encoded state. */
  restore(state: Uint8Array, index: number): void {
    const bytes = Buffer.from(state.buffer, state.byteOffset, state.byteLength);
    const end = bytes.subarray(-4 * (maxKeys + 1));
    if (bytes.byteLength < headBytes + end.byteLength) throw new Error("the state is too short");
    this.count = bytes.readUInt32LE(0);
    this.#tableBytes = bytes.readUInt32LE(4);
    this.index = index;
    this.#registers.restore(end);
  }

  /** Whether the bytes are exactly this state's encoding. */
  isEncodedAs(state: Uint8Array): boolean {
    return Buffer.compare(this.encode(), state) === 0;
  }
}

function createFill(digest: number): Buffer {
  const fill = Buffer.alloc(fillBytes, "fill");
  fill.writeUInt32LE(digest, 0);
  return fill;
}

/** Returns the size of an unsigned integer in msgpack. */
function msgpackIntSize(natural: number): number {
  if (natural < 0x80) return 1;
  if (natural < 0x100) return 2;
  return natural < 0x10000 ? 3 : 5;
}
