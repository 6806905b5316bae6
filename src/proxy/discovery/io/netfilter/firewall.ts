import type { Wiring } from "../../wiring.ts";

/** First packets of a container that were refused on their way to a fixed address. */
export type RefusedPackets = { readonly from: string; readonly to: string; readonly count: number };

/** The rules of one resolver address on this machine. It is asked one thing at a time. */
export interface Firewall {
  /** Whether it acts on the shortcuts of a wiring. */
  readonly hasShortcuts: boolean;
  /** What this kernel does not let it do, in sentences. */
  readonly problems: readonly string[];
  /** In one step, as far as it can; the first time in the place of whatever an earlier proxy left. */
  apply(wiring: Wiring): Promise<void>;
  /** Whether what leads to no door is still there; that doors work is seen by knocking. */
  isWhole(): Promise<boolean>;
  /** Somebody has removed rules: the next wiring is written in full. */
  forget(): void;
  /** Since it was last asked. */
  takeRefused(): Promise<readonly RefusedPackets[]>;
  /** The resolver addresses that have rules on this machine, its own among them. */
  resolvers(): Promise<readonly string[]>;
  /** Removes the rules of one. */
  remove(resolver: string): Promise<void>;
}
