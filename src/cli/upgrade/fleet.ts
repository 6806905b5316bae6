// Connects to the nodes of an upgrade, and takes the cluster-wide upgrade lock.

import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { upgradeClaimTtlMs, upgradeStartTimeoutMs } from "../../api/contract/cluster/upgrade.ts";
import type { NodeView } from "../../api/contract/index.ts";
import { upload } from "../../features/file-sync/io/deploy/upload.ts";
import type { LoadedPiece } from "../../features/file-sync/io/parcel.ts";
import type { Machine } from "../../features/upgrade/index.ts";
import { type Abortable, CodedError, codeOf, messageOf } from "../../lib/index.ts";
import { systemClock as clock, timeoutSignal } from "../../lib/io/system.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { patiently } from "./patiently.ts";
import { type Ask, enter } from "./remote-shell.ts";

const releaseTimeoutMs = 10_000;
const retryMs = 500;

/** A node and its request channel. Requests fail if the node has no status. */
export type Reached = Machine & { readonly ask: Ask; readonly via: "cluster" | "ssh" };

/** Connects through the cluster if the daemon supports it, or else through `rsh` if given. */
export async function reach(
  session: Session,
  nodes: readonly NodeView[],
  { rsh, tarball }: { readonly rsh: string | undefined; readonly tarball: LoadedPiece | undefined },
): Promise<readonly Reached[]> {
  const machines: Reached[] = [];
  // Sequential, because a remote shell may prompt for a password.
  for (const node of nodes) {
    const { name } = node;
    if (node.version.startsWith("0.1.")) {
      throw new CliError(
        "conflict",
        `${name} runs Skein ${node.version}, which cannot read a Raft log written by a later version, so a failed upgrade could not be rolled back. Install the package there by hand, and restart the daemon.`,
      );
    }
    let ask = named(name, overCluster(session, name));
    let standing = await patiently(session, { withinMs: upgradeStartTimeoutMs }, (wanted) =>
      ask({ kind: "look" }, wanted).catch(unlessOlder),
    );
    const via = standing === undefined ? "ssh" : "cluster";
    const entered =
      via === "ssh" &&
      rsh !== undefined &&
      (await named(name, enter)(session, { node, rsh, tarball }));
    if (entered) {
      ask = named(name, entered);
      standing = await ask({ kind: "look" }, session);
    }
    machines.push({ name, standing, ask, via });
  }
  return machines;
}

function unlessOlder(error: unknown): undefined {
  if (codeOf(error) === "not_found") return undefined;
  throw error;
}

function overCluster(session: Session, node: string): Ask {
  return async (body, { signal, pieces }) => {
    if (pieces !== undefined) await upload(session, pieces);
    return await session.client.call("askUpgrade", { params: { node }, body, signal });
  };
}

function named<Args extends unknown[], Result>(
  name: string,
  work: (...args: Args) => Promise<Result>,
) {
  return (...args: Args) =>
    work(...args).catch((cause: unknown) => {
      throw new CodedError(codeOf(cause) ?? "failed", `${name}: ${messageOf(cause)}`, { cause });
    });
}

export type Claim = AsyncDisposable & { readonly renew: () => Promise<unknown> };

/** Excludes concurrent upgrades with a lease on the node that every upgrade contacts first. */
export async function claim(session: Session, { ask }: Reached): Promise<Claim> {
  const run = randomUUID();
  const over = new AbortController();
  const signal = AbortSignal.any([session.signal, over.signal]);
  const renew = () =>
    ask({ kind: "claim", run, by: `process ${process.pid} on ${hostname()}` }, { signal }).catch(
      unlessOlder,
    );
  await renew();
  const keep = async () => {
    for (;;) {
      await clock.sleep(upgradeClaimTtlMs / 6, { signal });
      // Renewal fails while that node restarts. A lost lease is detected before the next node.
      await renew().catch(() => undefined);
    }
  };
  const keeping = keep().catch(() => undefined);
  const release = (limit: Abortable): Promise<unknown> =>
    ask({ kind: "release", run }, limit).catch(() =>
      clock.sleep(retryMs, limit).then(() => release(limit)),
    );
  return {
    renew,
    [Symbol.asyncDispose]: async () => {
      over.abort();
      await keeping;
      // If the release fails, the lease expires.
      await release({ signal: timeoutSignal(releaseTimeoutMs) }).catch(() => undefined);
    },
  };
}
