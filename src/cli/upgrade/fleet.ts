import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { claimMs, startWithinMs } from "../../api/contract/cluster/upgrade.ts";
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

/** A machine, and the way to ask it. Without a standing, asking fails. */
export type Reached = Machine & { readonly ask: Ask; readonly via: "cluster" | "ssh" };

/** Each over the cluster's connections where that can be, else through `rsh` if there is one. */
export async function reach(
  session: Session,
  nodes: readonly NodeView[],
  { rsh, tarball }: { readonly rsh: string | undefined; readonly tarball: LoadedPiece | undefined },
): Promise<readonly Reached[]> {
  const machines: Reached[] = [];
  // One after the other: a remote shell may ask for a password.
  for (const node of nodes) {
    const { name } = node;
    if (node.version.startsWith("0.1.")) {
      throw new CliError(
        "conflict",
        `${name} runs Skein ${node.version}, which cannot read the log once a later version has written it, and so could not be fallen back to. Install the package there by hand, and restart the daemon.`,
      );
    }
    let ask = named(name, overCluster(session, name));
    let standing = await patiently(session, { withinMs: startWithinMs }, (wanted) =>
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

/** Keeps other upgrades out, by a claim on the machine that all of them ask first. */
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
      await clock.sleep(claimMs / 6, { signal });
      // That machine has its turn too. A claim that was lost shows before the next one's.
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
      // Else it ends by itself.
      await release({ signal: timeoutSignal(releaseTimeoutMs) }).catch(() => undefined);
    },
  };
}
