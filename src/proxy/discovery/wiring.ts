import type { NameTable, Protocol } from "./name-table.ts";

/** A port of a fixed address behind which somebody listens. */
export type Door = { readonly protocol: Protocol; readonly address: string; readonly port: number };

/** Containers of this machine that may all call the same. */
export type Circle = {
  /** Their addresses on the engine's bridge. */
  readonly members: readonly string[];
  /** Fixed addresses that they may call. */
  readonly addresses: readonly string[];
  /** Containers of this machine that they may call at their address on the bridge. */
  readonly neighbours: readonly string[];
};

/** TCP that the kernel may hand from container to container: `targets.length` of `of` calls. */
export type Shortcut = {
  readonly address: string;
  readonly port: number;
  readonly targets: readonly string[];
  readonly of: number;
};

/** What the firewall of a machine has to do, in words of no particular one. */
export type Wiring = {
  readonly range: string;
  /** Everybody inside may use its doors. */
  readonly resolver: string;
  /** Interfaces behind which containers are. Besides them only `lo` may use the range. */
  readonly bridges: readonly string[];
  /** Networks on these in which a container that is expected may turn up. */
  readonly subnets: readonly string[];
  /** With the port at which the proxy listens for each. All TCP doors of one port have the same. */
  readonly doors: readonly (Door & { readonly listener: number })[];
  /** This node's containers: the address on the bridge, and the fixed ones of place and service. */
  readonly containers: readonly {
    readonly address: string;
    readonly fixed: string;
    readonly service: string;
    readonly isInternal: boolean;
  }[];
  /** Each container is a member of one. */
  readonly circles: readonly Circle[];
  readonly shortcuts: readonly Shortcut[];
  /** Fixed addresses with one container behind them, and that one here: it gets TCP to any port. */
  readonly soleTargets?: readonly { readonly address: string; readonly target: string }[];
  readonly expects: NameTable["expects"];
};

/** Those from which containers that are not known may reach nothing. */
export function sealedSubnets({ expects, subnets }: Wiring): readonly string[] {
  return expects === "internal" ? subnets : [];
}
