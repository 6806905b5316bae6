// Connects to the nodes of an upgrade, and takes the cluster-wide upgrade lock.

import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { upgradeClaimTtlMs, upgradeStartTimeoutMs } from "../../api/contract/cluster/upgrade.ts";
import type { NodeView } from "../../api/contract/index.ts";
import { uploadMissingBlobs } from "../../features/file-sync/io/deploy/upload.ts";
import type { LoadedBlob } from "../../features/file-sync/io/pack-files.ts";
import type { UpgradeCandidate } from "../../features/upgrade/index.ts";
import { type Abortable, CodedError, codeOf, messageOf } from "../../lib/index.ts";
import { systemClock as clock, timeoutSignal } from "../../lib/io/system.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { openShellChannel, type UpgradeChannel } from "./remote-shell.ts";
import { retryDuringRestart } from "./retry.ts";

const releaseTimeoutMs = 10_000;
const retryMs = 500;

/** A node and its request channel. Requests fail if the node has no status. */
export type UpgradeTarget = UpgradeCandidate & {
  readonly send: UpgradeChannel;
  readonly via: "cluster" | "ssh";
};

/** Connects through the cluster if the daemon supports it, or else through `rsh` if given. */
export async function connectTargets(
  session: Session,
  nodes: readonly NodeView[],
  { rsh, tarball }: { readonly rsh: string | undefined; readonly tarball: LoadedBlob | undefined },
): Promise<readonly UpgradeTarget[]> {
  const targets: UpgradeTarget[] = [];
  // Sequential, because a remote shell may prompt for a password.
  for (const node of nodes) {
    const { name } = node;
    if (node.version.startsWith("0.1.")) {
      throw new CliError(
        "conflict",
        `${name} runs Skein ${node.version}, which cannot read a Raft log written by a later version, so a failed upgrade could not be rolled back. Install the package there by hand, and restart the daemon.`,
      );
    }
    let send = withNodePrefix(name, createClusterChannel(session, name));
    let status = await retryDuringRestart(session, { withinMs: upgradeStartTimeoutMs }, (options) =>
      send({ kind: "look" }, options).catch(ignoreMissingRoute),
    );
    const via = status === undefined ? "ssh" : "cluster";
    const shellChannel =
      via === "ssh" &&
      rsh !== undefined &&
      (await withNodePrefix(name, openShellChannel)(session, { node, rsh, tarball }));
    if (shellChannel) {
      send = withNodePrefix(name, shellChannel);
      status = await send({ kind: "look" }, session);
    }
    targets.push({ name, status, send, via });
  }
  return targets;
}

function ignoreMissingRoute(error: unknown): undefined {
  if (codeOf(error) === "not_found") return undefined;
  throw error;
}

function createClusterChannel(session: Session, node: string): UpgradeChannel {
  return async (body, { signal, blobs }) => {
    if (blobs !== undefined) await uploadMissingBlobs(session, blobs);
    return await session.client.call("askUpgrade", { params: { node }, body, signal });
  };
}

function withNodePrefix<Args extends unknown[], Result>(
  name: string,
  work: (...args: Args) => Promise<Result>,
) {
  return (...args: Args) =>
    work(...args).catch((cause: unknown) => {
      throw new CodedError(codeOf(cause) ?? "failed", `${name}: ${messageOf(cause)}`, { cause });
    });
}

export type UpgradeLock = AsyncDisposable & { readonly renew: () => Promise<unknown> };

/** Excludes concurrent upgrades with a lease on the node that every upgrade contacts first. */
export async function acquireUpgradeLock(
  session: Session,
  { send }: UpgradeTarget,
): Promise<UpgradeLock> {
  const run = randomUUID();
  const released = new AbortController();
  const signal = AbortSignal.any([session.signal, released.signal]);
  const renew = () =>
    send({ kind: "claim", run, by: `process ${process.pid} on ${hostname()}` }, { signal }).catch(
      ignoreMissingRoute,
    );
  await renew();
  const renewLoop = async () => {
    for (;;) {
      await clock.sleep(upgradeClaimTtlMs / 6, { signal });
      // Renewal fails while that node restarts. A lost lease is detected before the next node.
      await renew().catch(() => undefined);
    }
  };
  const renewing = renewLoop().catch(() => undefined);
  const release = (limit: Abortable): Promise<unknown> =>
    send({ kind: "release", run }, limit).catch(() =>
      clock.sleep(retryMs, limit).then(() => release(limit)),
    );
  return {
    renew,
    [Symbol.asyncDispose]: async () => {
      released.abort();
      await renewing;
      // If the release fails, the lease expires.
      await release({ signal: timeoutSignal(releaseTimeoutMs) }).catch(() => undefined);
    },
  };
}
